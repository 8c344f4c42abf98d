# Sidekiq peer on Redis. The worker is a process of its own (64 threads); this is the client.
require_relative 'worker'
require 'sidekiq/api'

CONC = 64
def r3(x) = x.round(3)
def pct(a, q) = a.empty? ? -1 : r3(a.sort[[a.size - 1, (q * a.size).floor].min])

def payload(h)
  t = h.merge('ts' => now)
  n = 200 - t.to_json.size - 10
  n > 0 ? t.merge('pad' => 'x' * n) : t
end
def noop(i) = payload('id' => i, 'kind' => 'noop')

def worker(threads = CONC)
  pid = Process.spawn('sidekiq', '-r', File.join(__dir__, 'worker.rb'), '-c', threads.to_s, '-q', 'default', out: :err, err: :err)
  at_exit { Process.kill('KILL', pid) rescue nil }
  Timed.perform_async(payload('id' => 0))
  Sidekiq.redis { |r| r.brpop('res', timeout: 30) } or abort 'no worker'
  pid
end

def stop(pid)
  Process.kill('TERM', pid)
  Process.wait(pid)
end

def processed = Sidekiq.redis { |r| r.get('stat:processed') }.to_i

# Returns how many jobs the worker has processed. An empty queue can still have jobs in flight, which
# a stopping worker would put back, and Sidekiq stores its count only every five seconds.
def stop_after(pid, jobs)
  deadline = now + 15
  sleep 0.1 while processed < jobs && now < deadline && backlog.zero?
  stop(pid)
  processed
end

def pool(c, n, limit)
  lock = Mutex.new
  i = ok = bad = 0
  t0 = now
  Array.new(c) do
    Thread.new do
      while now - t0 < limit
        k = lock.synchronize { i += 1 } - 1
        break if k >= n
        begin
          yield k
          lock.synchronize { ok += 1 }
        rescue => e
          lock.synchronize { bad += 1 }
          warn e.to_s
        end
      end
    end
  end.each(&:join)
  [ok, bad, now - t0]
end

def bulk(klass, n) = Sidekiq::Client.push_bulk('class' => klass, 'args' => Array.new(n) { |i| yield i })

def w1
  pool(64, 200, 2) { |i| Noop.perform_async(noop(i)) }
  ok, bad, s = pool(64, 1 << 40, 10) { |i| Noop.perform_async(noop(i)) }
  t0 = now
  n = 0
  while now - t0 < 8
    bulk('Noop', 1000) { |i| [noop(i)] }
    n += 1000
  end
  { enqueue_per_s: r3(ok / s), errors: bad, bulk_per_s: r3(n / (now - t0)), bulk: 'push_bulk of 1000' }
end

def w2
  n = 20_000
  (n / 1000).times { bulk('Noop', 1000) { |i| [noop(i)] } }
  t0 = now
  pid = Process.spawn('sidekiq', '-r', File.join(__dir__, 'worker.rb'), '-c', CONC.to_s, '-q', 'default', out: :err, err: :err)
  at_exit { Process.kill('KILL', pid) rescue nil }
  first = nil
  while now - t0 < 80
    k = Sidekiq.redis { |r| r.llen('queue:default') }
    first ||= now if k < n
    break if k == 0
    sleep 0.005
  end
  s = now - first
  k = stop_after(pid, n)
  { n: n, completed: k, drain_s: r3(s), drain_per_s: r3(k / s), start_s: r3(first - t0), note: 'no results are stored (Sidekiq has none); from the first job taken to the queue empty' }
end

def w3
  pid = worker
  obs = []
  sig = []
  t_end = now + 25
  500.times do |i|
    break if now > t_end
    t0 = now
    Timed.perform_async(payload('id' => i))
    x = Sidekiq.redis { |r| r.brpop('res', timeout: 10) }
    obs << (now - t0) * 1000
    sig << x[1].to_f * 1000
  end
  t0 = now
  n = 2400
  n.times do |i|
    d = t0 + i / 200.0 - now
    sleep d if d > 0
    Timed.perform_async(payload('id' => i))
  end
  took = now - t0
  l = []
  while l.size < n && (x = Sidekiq.redis { |r| r.brpop('res', timeout: 5) })
    l << x[1].to_f * 1000
  end
  stop pid
  { closed_n: obs.size, closed_p50_ms: pct(obs, 0.5), closed_p99_ms: pct(obs, 0.99), handler_p50_ms: pct(sig, 0.5), handler_p99_ms: pct(sig, 0.99),
    open200_n: l.size, open200_p50_ms: pct(l, 0.5), open200_p99_ms: pct(l, 0.99), open200_took_s: r3(took), observe: 'job pushes on a list, client BRPOP (by hand)' }
end

def chains(n, limit)
  t0 = now
  n.times { |i| Step.perform_async(payload('group' => i), []) }
  at = []
  while at.size < n && now - t0 < limit
    x = Sidekiq.redis { |r| r.brpop('fin', timeout: 5) }
    at << JSON.parse(x[1]) if x
  end
  [at, now - t0]
end

def w4
  pid = worker
  chains(20, 20)
  at, s = chains(200, 60)
  g = at.flat_map { |c| c.each_cons(2).map { |a, b| (b - a) * 1000 } }
  one = Array.new(20) { chains(1, 20)[1] * 1000 / 10 }
  stop pid
  { chains: at.size, total_s: r3(s), steps_per_s: r3(at.size * 10 / s), step_p50_ms: pct(g, 0.5), step_p99_ms: pct(g, 0.99), single_ms_per_step: pct(one, 0.5), single_n: one.size, how: 'job pushes next' }
end

def round(g, n, limit)
  t0 = now
  Sidekiq.redis { |r| r.set("mr:#{g}", n) }
  (n / 1000).times { bulk('Mapper', 1000) { |i| [payload('group' => g, 'step' => i)] } }
  x = Sidekiq.redis { |r| r.brpop('fin', timeout: limit) }
  [now - t0, !x.nil?]
end

def w5
  pid = worker
  rs = Array.new(5) { |g| round(g, 1000, 20) }.select { |x| x[1] }.map(&:first)
  s, ok = round(99, 10_000, 60)
  stop pid
  { rounds: rs.size, round1000_s_p50: pct(rs, 0.5), round1000_s_best: pct(rs, 0), round10000_s: r3(s), round10000_ok: ok, how: 'push_bulk + Redis counter by hand (batches are in the paid Pro version)' }
end

def backlog = Sidekiq.redis { |r| r.llen('queue:default') }

def w7
  pid = worker
  started = now
  n = 0
  while now - started < 60
    next sleep(0.005) if backlog >= 5000

    bulk('Noop', 1000) { |i| [noop(n + i)] }
    n += 1000
  end
  sleep 0.005 while backlog.positive? && now - started < 120
  seconds = now - started
  completed = stop_after(pid, n + 1) - 1 # `worker` has run one job
  { n: n, completed: completed, sustained_per_s: r3(completed / seconds) }
end

# Submits single jobs for a time, and returns how many left the queue per second. Only every
# hundredth submission asks for the backlog, and the others wait behind it.
def submit_steadily(seconds, max_waiting)
  gate = Mutex.new
  waiting = backlog
  submitted, _, took = pool(256, 1 << 40, seconds) do |i|
    gate.synchronize { sleep 0.005 while (i % 100).zero? && backlog >= max_waiting }
    Steady.perform_async('pad' => [Random.bytes(720)].pack('m0'))
  end
  (submitted + waiting - backlog) / took
end

def w8
  threads = 250
  pid = worker(threads)
  submit_steadily(20, 1500 - threads)
  rate = submit_steadily(30, 1500 - threads)
  stop pid
  { steady_per_s: r3(rate), slots: threads }
end

w = ARGV[0]
puts JSON.generate({ workload: w, concurrency: CONC }.merge(send(w.downcase)))
$stdout.flush
