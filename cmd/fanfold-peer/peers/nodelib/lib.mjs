// What the clients in Node.js share.
export const conc = 64, steps = 10
export const [host, port] = (process.env.PEER_REDIS ?? '').split(':')
export const connection = { host, port: +port, maxRetriesPerRequest: null }
export const now = () => Number(process.hrtime.bigint()) / 1e6
export const sleep = ms => new Promise(r => setTimeout(r, ms))
export const r3 = x => Math.round(x * 1000) / 1000
export const pct = (a, q) => { if (!a.length) return -1; const s = Float64Array.from(a).sort(); return r3(s[Math.min(s.length - 1, Math.floor(q * s.length))]) }
export const payload = t => { t.ts = now(); const n = 200 - JSON.stringify(t).length - 9; return n > 0 ? { ...t, pad: 'x'.repeat(n) } : t }
export async function pool (c, n, limitMs, f) { // c promises at once
  let next = 0, ok = 0, bad = 0
  const t0 = now()
  await Promise.all(Array.from({ length: c }, async () => {
    while (now() - t0 < limitMs) {
      const i = next++
      if (i >= n) return
      try { await f(i); ok++ } catch (e) { if (bad++ < 3) console.error(String(e)) }
    }
  }))
  return { ok, bad, s: (now() - t0) / 1000 }
}
export async function openLoop (rate, secs, f) {
  const t0 = now(), n = rate * secs, all = []
  for (let i = 0; i < n; i++) {
    const w = t0 + i * 1000 / rate - now()
    if (w > 0) await sleep(w)
    all.push(f(i).catch(e => console.error(String(e))))
  }
  await Promise.all(all)
  return n
}
export async function until (limitMs, f) { const t0 = now(); while (!(await f())) { if (now() - t0 > limitMs) return false; await sleep(5) } return true }
export const limit = (ms, p) => Promise.race([p.then(() => true), sleep(ms).then(() => false)])
export const gaps = at => { const g = []; for (const c of at) for (let i = 1; i < c.length; i++) if (c[i] && c[i - 1]) g.push(c[i] - c[i - 1]); return g }
