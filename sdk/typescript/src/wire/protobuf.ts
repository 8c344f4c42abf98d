// The part of the protobuf encoding that the API needs. Compared with JSON, it saves the node most
// of its work for each job, and a node of an earlier release skips fields that it does not know.

export class Writer {
  buffer = Buffer.allocUnsafe(1024);
  at = 0;

  reserve(bytes: number): void {
    if (this.at + bytes <= this.buffer.length) return;
    const larger = Buffer.allocUnsafe(2 * (this.at + bytes));
    this.buffer.copy(larger, 0, 0, this.at);
    this.buffer = larger;
  }

  varint(n: number): void {
    this.reserve(10);
    for (; n > 127; n = Math.floor(n / 128)) this.buffer[this.at++] = (n % 128) | 128;
    this.buffer[this.at++] = n;
  }

  text(text: string, encoding: "utf8" | "latin1"): void {
    const size = Buffer.byteLength(text, encoding);
    this.varint(size);
    this.reserve(size);
    this.at += this.buffer.write(text, this.at, size, encoding);
  }
}

export class Reader {
  at = 0;

  constructor(readonly buffer: Buffer) {}

  byte(): number {
    const byte = this.buffer[this.at++];
    if (byte === undefined) throw new RangeError("a protobuf message is truncated");
    return byte;
  }

  varint(): number {
    for (let n = 0, scale = 1; ; scale *= 128) {
      const byte = this.byte();
      n += (byte & 127) * scale;
      if (byte < 128) return n;
    }
  }

  /** Reads a length, and returns where the data of that length ends. */
  end(): number {
    const end = this.varint() + this.at;
    if (end > this.buffer.length) throw new RangeError("a protobuf message is truncated");
    return end;
  }

  text(encoding: "utf8" | "latin1"): string {
    const end = this.end();
    return this.buffer.toString(encoding, this.at, (this.at = end));
  }

  skip(wireType: number): void {
    if (wireType === 0) this.varint();
    else if (wireType === 2) this.at = this.end();
    else if (wireType === 1 || wireType === 5) this.at += wireType === 1 ? 8 : 4;
    else throw new RangeError(`a protobuf message has the wire type ${wireType}`);
  }
}

/** The type of a field. It is read as `Out`, and written from `In`. */
export interface Kind<Out, In = Out> {
  wireType: 0 | 2;
  /** The value of an absent field, which is not written. */
  zero: unknown;
  repeated?: true;
  read(reader: Reader): Out;
  write(writer: Writer, value: In): void;
}

/** A non-negative integer below 2^53. */
export const uint: Kind<number> = { wireType: 0, zero: 0, read: (r) => r.varint(), write: (w, n) => w.varint(n) };
export const bool: Kind<boolean> = { wireType: 0, zero: false, read: (r) => r.varint() !== 0, write: (w) => w.varint(1) };

export const uint64: Kind<bigint> = {
  wireType: 0,
  zero: 0n,
  read(r) {
    for (let n = 0n, shift = 0n; ; shift += 7n) {
      const byte = r.byte();
      n |= BigInt(byte & 127) << shift;
      if (byte < 128) return n;
    }
  },
  write(w, n) {
    w.reserve(10);
    for (; n > 127n; n >>= 7n) w.buffer[w.at++] = Number(n & 127n) | 128;
    w.buffer[w.at++] = Number(n);
  },
};

/** A string, or bytes that hold JSON. */
export const text: Kind<string> = { wireType: 2, zero: "", read: (r) => r.text("utf8"), write: (w, s) => w.text(s, "utf8") };

/** An encoded message that the SDK passes back unchanged. As a string, it can be a map's key. */
export const opaque: Kind<string> = { wireType: 2, zero: "", read: (r) => r.text("latin1"), write: (w, s) => w.text(s, "latin1") };

export const bytes: Kind<Buffer | undefined, Buffer> = {
  wireType: 2,
  zero: undefined,
  read(r) {
    const end = r.end();
    return r.buffer.subarray(r.at, (r.at = end));
  },
  write(w, data) {
    w.varint(data.length);
    w.reserve(data.length);
    w.at += data.copy(w.buffer, w.at);
  },
};

const none = Object.freeze([]);

export function list<Out, In>(kind: Kind<Out, In>): Kind<readonly NonNullable<Out>[], readonly In[]> {
  return { ...kind, zero: none, repeated: true } as Kind<never, never>;
}

type Fields = Record<string, readonly [number, Kind<unknown, never>]>;
type Read<F extends Fields> = { [K in keyof F]: ReturnType<F[K][1]["read"]> };
type Written<F extends Fields> = { [K in keyof F]?: Parameters<F[K][1]["write"]>[1] };

export interface Message<Out, In> extends Kind<Out | undefined, In> {
  fields: Fields;
  encode(value: In): Buffer;
  decode(data: Buffer): Out;
}
export type Decoded<M extends Message<unknown, never>> = ReturnType<M["decode"]>;
export type Encodable<M extends Message<unknown, never>> = Parameters<M["encode"]>[0];

export function message<F extends Fields>(fields: F): Message<Read<F>, Written<F>> {
  const all = Object.entries(fields).map(([name, [number, kind]]) => ({ name, tag: number * 8 + kind.wireType, kind }));
  const byTag = new Map(all.map((field) => [field.tag, field]));
  const zero = Object.fromEntries(all.map((field) => [field.name, field.kind.zero]));

  function readFields(r: Reader, end: number): Read<F> {
    const value = { ...zero };
    while (r.at < end) {
      const tag = r.varint();
      const field = byTag.get(tag);
      if (!field) r.skip(tag % 8);
      else if (!field.kind.repeated) value[field.name] = field.kind.read(r);
      else if (value[field.name] === none) value[field.name] = [field.kind.read(r)];
      else (value[field.name] as unknown[]).push(field.kind.read(r));
    }
    return value as Read<F>;
  }

  function writeFields(w: Writer, value: Record<string, unknown>): void {
    for (const { name, tag, kind } of all) {
      const member = value[name];
      if (member === undefined || member === kind.zero) continue;
      for (const item of kind.repeated ? (member as unknown[]) : [member]) {
        w.varint(tag);
        kind.write(w, item as never);
      }
    }
  }

  return {
    wireType: 2,
    zero: undefined,
    fields,
    read: (r) => readFields(r, r.end()),
    decode: (data) => readFields(new Reader(data), data.length),
    encode(value) {
      const w = new Writer();
      writeFields(w, value);
      return w.buffer.subarray(0, w.at);
    },
    write(w, value) {
      // Assume that the length fits into one byte, and move the fields if it does not.
      w.varint(0);
      const start = w.at;
      writeFields(w, value);
      const size = w.at - start;
      let more = 0;
      for (let n = size; n > 127; n >>>= 7) more++;
      w.reserve(more + 10);
      if (more > 0) w.buffer.copyWithin(start + more, start, w.at);
      w.at = start - 1;
      w.varint(size);
      w.at += size;
    },
  };
}
