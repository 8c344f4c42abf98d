# The handlers that the conformance suite adds to the example worker for Ruby.
module Conformance
  PREFIX = ENV.fetch("CONFORMANCE_PREFIX")
  EVENTS = ENV.fetch("CONFORMANCE_DIR")

  class Unprintable < StandardError
    def message = raise("no text")
  end

  ODD_OUTCOMES = [
    -> { Float::NAN },
    -> { "bad \xFF" },
    -> { [].tap { |outer| outer << outer } },
    -> { raise NotImplementedError },
    -> { require "missing" },
    -> { exit },
    -> { raise "bad \xFF".b },
    -> { raise "é" * (1 << 20) },
    -> { raise Unprintable }
  ].freeze

  def self.record(id, event) = File.write(File.join(EVENTS, id), "#{event}\n", mode: "a")

  def self.hold(id, task)
    until File.exist?(File.join(EVENTS, "#{id}.go"))
      return record(id, "stop #{task["canceled"].to_s.delete_prefix("lease_")}") if task["canceled"]

      sleep 0.02
    end
    id
  end

  def self.occupy(id)
    hold("occupy", {})
    record(id, "blocked")
    hold(id, {})
  end

  def self.act(action, task)
    id, n = action.values_at("id", "n")
    record(id, "start")
    case action["do"]
    when "info" then task.slice("job", "attempt", "key", "headers")
    when "fail" then task["attempt"] <= n ? raise(action["text"]) : task["attempt"]
    when "odd" then n < ODD_OUTCOMES.size ? ODD_OUTCOMES[n].call : "none"
    when "large" then "x" * n
    when "occupy" then occupy(id)
    when "ignore" then hold(id, {})
    else hold(id, task)
    end
  end

  HANDLERS = { "#{PREFIX}.echo" => ->(input, _task) { input }, "#{PREFIX}.act" => method(:act) }.freeze
end
