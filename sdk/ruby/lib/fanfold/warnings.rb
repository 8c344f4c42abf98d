# frozen_string_literal: true

module Fanfold
  # Logs what would otherwise be repeated for every job.
  module Warnings
    @logged = {}

    def self.once(message)
      return if @logged.key?(message) || @logged.size >= Client::MAX_NOTES

      @logged[message] = true
      Fanfold.log(message)
    end

    # Gets the results, by job, of a submission that was repeated after an unknown outcome.
    def self.late_jobs(results)
      return if results.none? { |job, result| result["id"] == job[:id] && Messages.may_leave_no_trace?(job) }

      once("a submission was retried after a lost response and has created a job, although its unique key " \
           "may have returned another job at first: use Client#submit with key: if that does harm")
    end
  end
  private_constant :Warnings
end
