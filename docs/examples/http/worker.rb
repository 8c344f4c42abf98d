# A Fanfold worker for Ruby 3, without gems: ruby worker.rb
require "json"
require "net/http"

ADDRESS = ENV.fetch("FANFOLD_ADDR", "http://127.0.0.1:7400")
HEADERS = { "Content-Type" => "application/json", "Authorization" => "Bearer #{ENV["FANFOLD_TOKEN"]}" }.freeze
HANDLERS = {
  # A long handler should return early once task["canceled"] is set.
  "ruby.shout" => ->(input, _task) { { text: input["text"].upcase } }
}.freeze

# Every request is safe to repeat, and a proxy may send one to a frozen node.
def post(path, body)
  uri = URI("#{ADDRESS}/v1/worker/#{path}")
  options = { use_ssl: uri.scheme == "https", open_timeout: 3, read_timeout: body.fetch(:waitMs, 0) / 1000 + 3 }
  json = JSON.generate(body, max_nesting: false)
  response = Net::HTTP.start(uri.host, uri.port, options) { |http| http.post(uri.path, json, HEADERS) }
  raise IOError, "HTTP #{response.code}" if response.code.to_i >= 500 || response.code == "429"

  JSON.parse(response.body, max_nesting: false)
rescue IOError, SystemCallError, SocketError, Timeout::Error => e
  warn "#{path}: #{e.message}"
  sleep 0.2
  retry
end

def run(task, session)
  report = begin
    { result: HANDLERS.fetch(task["task"]).call(task["input"], task) }
  rescue StandardError => e
    { error: { type: e.class.name, message: e.message, stack: e.backtrace.join("\n") } }
  end
  response = post("report", { session: session, reports: [report.merge(lease: task["lease"])] })
  warn "report rejected: #{response}" if response["code"] || response["rejected"].any?
end

running = {} # task and thread by lease, until its report is answered
session = nil
loop do # a poll is also a heartbeat
  running.select! { |_, (_, thread)| thread.alive? }
  response = post("poll", { session: session, worker: "ruby-#{Process.pid}", tasks: HANDLERS.keys,
                            queues: { default: 8 }, running: running.keys, waitMs: 2000 })
  abort response["message"] if response["code"]
  session = response["session"]
  response["cancel"].each { |lease| running[lease].first["canceled"] = true }
  response["tasks"].each { |task| running[task["lease"]] = [task, Thread.new(session) { |s| run(task, s) }] }
end
