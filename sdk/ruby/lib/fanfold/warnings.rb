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
  end
  private_constant :Warnings
end
