# A Fanfold worker for Ruby 3, without gems: ruby worker.rb
require "json"
require "net/http"
require "securerandom"

HANDLERS = {
  # A long handler should return early once task["canceled"] is set.
  "ruby.shout" => ->(input, _task) { { text: input["text"].upcase } }
}.freeze
SLOTS = 8
TTL = 15 # seconds; it must exceed the longest native call that keeps the interpreter's lock
DRAIN = 20 # seconds; at shutdown, tasks are told to stop 5 s before its end, but not before half of it

ADDRESSES = ENV.fetch("FANFOLD_ADDR", "127.0.0.1:7400").split(",").map { |a| a.include?("://") ? a : "http://#{a}" }
HEADERS = {
  "Content-Type" => "application/json",
  "Authorization" => "Bearer #{ENV.values_at("FANFOLD_WORKER_TOKEN", "FANFOLD_TOKEN").find { |t| t && !t.empty? }}",
  "Idempotency-Key" => SecureRandom.uuid # a repeated first poll finds its session by it
}.freeze

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

# Every request is safe to repeat, and a proxy may send one to a frozen node.
def post(path, json, wait = 0)
  address, sent = ADDRESSES.first, now
  uri = URI("#{address}/v1/worker/#{path}")
  options = { use_ssl: uri.scheme == "https", open_timeout: 3, read_timeout: wait + 3 + json.bytesize / 1e6 }
  response = Net::HTTP.start(uri.host, uri.port, options) { |http| http.post(uri.path, json, HEADERS) }
  return JSON.parse(response.body, max_nesting: false).merge("sent" => sent) if response.code == "200"

  message = "HTTP #{response.code}: #{text(response.body)}"
  raise IOError, message if response.code.to_i >= 500 || response.code == "429"
  # With a session, the address has worked, so a proxy has lost its route.
  raise IOError, message if response.code == "404" && JSON.parse(json, max_nesting: false)["session"]

  { "refused" => response.code, "message" => message }
rescue IOError, SystemCallError, SocketError, Timeout::Error, OpenSSL::SSL::SSLError, Net::HTTPBadResponse, JSON::ParserError => e
  warn "#{path}: #{e.message}"
  ADDRESSES.rotate! if ADDRESSES.first == address
  sleep 0.2
  retry
end

# JSON needs valid UTF-8, and an exception's message can hold any bytes.
def text(value) = value.to_s.dup.force_encoding("UTF-8").scrub[0, 16_000]

def describe(error)
  { type: text(error.class), message: text(error.message), stack: text(error.backtrace&.join("\n")) }
rescue StandardError
  { type: text(error.class), message: "the handler raised an error that has no text" }
end

def encode(task, outcome)
  JSON.generate({ session: task["session"], reports: [{ lease: task["lease"], **outcome }] }, max_nesting: false)
end

# Runs a handler, and returns the body of the request that reports its outcome.
def attempt(task)
  timeout = task["timeoutMs"]&.fdiv(1000)
  deadline = now + (timeout || Float::INFINITY)
  timer = timeout && Thread.new { task["canceled"] ||= :timeout if sleep(timeout) }
  stopped = nil # only a handler that has seen the cancellation may have returned early
  watched = Hash.new { |_, key| stopped = task[key] if key == "canceled" }.merge!(task.except("canceled"))
  begin
    json = encode(task, result: HANDLERS.fetch(task["task"]).call(task["input"], watched))
    raise RangeError, "the result exceeds 64 MiB" if json.bytesize > 64 << 20
  rescue Exception => e # LoadError, NotImplementedError and SystemExit are no StandardError
    json, stopped = encode(task, error: describe(e)), task["canceled"]
  end
  timer&.kill
  return encode(task, error: { type: "fanfold.Timeout", message: "the task exceeded its timeout of #{timeout} s" }) if now >= deadline
  return encode(task, release: true, leaseLost: true) if stopped == :lease_lost

  stopped ? encode(task, release: true) : json
end

def run(task)
  response = post("report", attempt(task))
  if response["refused"] && response["refused"] != "409" # as by a proxy's size limit; 409 means that the session has ended
    response = post("report", encode(task, error: { message: "the report was refused: #{response["message"]}" }))
  end
  warn "report rejected: #{response}" if response["refused"] || response["rejected"].any?
end

running = {} # task and thread by lease, until its report is answered
session = lease_until = stopping_since = nil
%w[TERM INT].each do |name|
  trap(name) do
    stopping_since ||= now
    Thread.new { post("heartbeat", JSON.generate(session: session, drain: true)) } if session # the open poll must bring no more tasks
  end
end

# Tells tasks to stop.
Thread.new do
  loop do
    sleep 0.1
    stopping_for = stopping_since ? now - stopping_since : 0
    exit!(1) if stopping_for > DRAIN + 5 # the cluster is unreachable
    running.values.each do |task, _|
      task["canceled"] ||= :shutdown if stopping_for > [DRAIN / 2.0, DRAIN - 5].max
      # When the lease runs out, other workers may be given the tasks. Only exclusive ones must stop.
      task["canceled"] ||= :lease_lost if task["exclusive"] && now > lease_until
    end
  end
end

loop do # a poll is also a heartbeat
  running.select! { |_, (_, thread)| thread.alive? }
  break if stopping_since && (running.empty? || now - stopping_since > DRAIN)

  poll = { session: session, worker: "ruby-#{Process.pid}", tasks: HANDLERS.keys, queues: { default: SLOTS },
           ttlMs: TTL * 1000, running: running.keys, waitMs: [2000, TTL * 1000 / 6].min } # the lease must outlast two polls
  response = post("poll", JSON.generate(poll), 2)
  abort response["message"] if response["refused"]
  opened = response["session"] != session
  response["cancel"].each { |lease| running[lease].first["canceled"] ||= opened ? :lease_lost : :canceled }
  session, lease_until = response["session"], response["sent"] + TTL
  break if stopping_since && opened # this session is not draining, and closing it releases its tasks

  response["tasks"].each do |task|
    task["session"] = session
    running[task["lease"]] = [task, Thread.new { run(task) }]
  end
end
# Closing the session releases the tasks that have not stopped. An exclusive one must end with the process first.
exclusive = running.values.any? { |task, _| task["exclusive"] }
post("heartbeat", JSON.generate(session: session, (exclusive ? :stopped : :close) => true)) if session
