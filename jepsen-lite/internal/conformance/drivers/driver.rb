# frozen_string_literal: true

# Drives the Ruby SDK for the conformance suite.
require "fanfold"
require_relative "handlers"

class Declined < StandardError
  def fanfold_code = "card_declined"
  def details = { limit: message.to_i }
end

CLIENT = Fanfold::Client.new(namespace: ENV.fetch("CONFORMANCE_NAMESPACE"), timeout: 60)
ECHO = "#{Conformance::PREFIX}.echo".freeze

def act(action, attempt)
  id, verb, n, text = action.values_at("id", "do", "n", "text")
  Conformance.record(id, "start") if %w[later permanent noEffect declared submit block].include?(verb)
  attempt.progress(1, 2, text) if verb == "report"
  case verb
  when "later" then raise Fanfold::RetryAfter.new(n / 1000.0, text)
  when "permanent" then raise Fanfold::Permanent, text
  when "noEffect" then raise Fanfold::NoEffect, text
  when "declared" then raise Declined, n.to_s
  when "submit" then CLIENT.result(CLIENT.submit(ECHO, text))
  when "block"
    deadline = Fanfold.now + (n / 1000.0)
    nil until Fanfold.now > deadline
    id
  else
    task = { "job" => attempt.job, "attempt" => attempt.number, "key" => attempt.key, "headers" => attempt.headers }
    result = Conformance.act(action, Hash.new { attempt.stopped }.update(task))
    verb == "hold" && result != id ? attempt.check! : result
  end
end

def answer(request)
  id, task, input, key, priority = request.values_at("id", "task", "input", "key", "priority")
  case request["op"]
  when "submit" then { id: CLIENT.submit(task, input, key:, priority:, delay: request["delayMs"]&.fdiv(1000)) }
  when "schedule" then CLIENT.schedule(id, task, input, cron: request["cron"]).slice
  when "limit"
    CLIENT.call("SetLimit", limit: { scope: "TASK", name: task, kind: "WINDOW", n: 1, periodMs: 3_600_000 }).slice
  when "bulk" then { ids: CLIENT.submit_all(request["inputs"].map { |one| [task, one] }) }
  when "result" then { result: CLIENT.result(id) }
  when "relay" then { id: CLIENT.submit(task, CLIENT.result(id)) }
  when "cancel" then CLIENT.cancel(id).slice
  end
rescue Fanfold::Error => e
  { error: { code: e.code, message: e.message, type: e.type, details: e.details } }
rescue JSON::JSONError => e
  { error: { message: e.message } }
end

if ARGV.last == "worker"
  lease, drain = %w[LEASE DRAIN].map { |name| ENV.fetch("CONFORMANCE_#{name}_MS").to_f / 1000 }
  handlers = Conformance::HANDLERS.merge("#{Conformance::PREFIX}.act" => method(:act))
  worker = CLIENT.worker(handlers, concurrency: Integer(ENV.fetch("CONFORMANCE_SLOTS")), lease:, drain:)
  trap("TERM") { worker.stop }
  worker.run
  if ENV.key?("CONFORMANCE_LINGER")
    Conformance.record("worker", "stopped")
    sleep
  end
else
  $stdout.sync = true
  $stdin.set_encoding("UTF-8").each_line { |line| puts JSON.generate(answer(JSON.parse(line))) }
end
