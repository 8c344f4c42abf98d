const maxNotes = 1000;

/** Writes each of a client's warnings to the console once. */
export class Notes {
  readonly #logged = new Set<string>();

  log(note: string): void {
    if (this.#logged.has(note) || this.#logged.size === maxNotes) return;
    this.#logged.add(note);
    console.warn(`fanfold: ${note}`);
  }
}
