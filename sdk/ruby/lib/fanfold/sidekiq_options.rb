# frozen_string_literal: true

module Fanfold
  # Reads what an Active Job class has declared for Sidekiq. While Sidekiq's gem is loaded, those
  # declarations raise nothing, so each must either take effect or be rejected. That happens when a
  # job is enqueued, because during a migration the class may still use Sidekiq's adapter.
  module SidekiqOptions
    MAX_ATTEMPTS = 10_000 # the cluster's limit
    # Active Job overrides the queue under Sidekiq too, and Fanfold always stores the backtrace.
    ACCEPTED = %w[retry queue backtrace].freeze
    BLOCKS = { sidekiq_retry_in_block: "sidekiq_retry_in",
               sidekiq_retries_exhausted_block: "sidekiq_retries_exhausted" }.freeze

    class << self
      # Returns the class's settings, with attempts from Sidekiq's retry unless it has its own.
      def apply(job_class, settings)
        return settings unless job_class.respond_to?(:get_sidekiq_options)

        options = job_class.get_sidekiq_options
        reject_unsupported(job_class, options)
        attempts = attempts_for(options["retry"])
        return settings unless attempts

        own = settings[:at_most_once] ? 1 : own_attempts(job_class, options["retry"])
        Warnings.once("#{job_class}: fanfold_options overrides sidekiq_options retry") if own && own != attempts
        own ? settings : settings.merge(attempts:)
      end

      private

      # The nearer declaration wins, so a base class's attempts do not undo a job's retry: false.
      def own_attempts(job_class, retries)
        return unless job_class.respond_to?(:get_sidekiq_options) && job_class.get_sidekiq_options["retry"] == retries

        job_class.instance_variable_get(:@fanfold_attempts) || own_attempts(job_class.superclass, retries)
      end

      def attempts_for(retries)
        case retries
        when false then 1
        when Integer then (retries + 1).clamp(1, MAX_ATTEMPTS)
        end
      end

      def reject_unsupported(job_class, options)
        keys = options.reject { |key, value| ACCEPTED.include?(key) || (key == "dead" && value) }.keys
        names = keys.map { |key| "sidekiq_options #{key}" }
        names += BLOCKS.filter_map { |block, name| name if job_class.try(block) }
        raise ArgumentError, "#{job_class}: remove what Fanfold does not support: #{names.join(", ")}" if names.any?
      end
    end
  end
  private_constant :SidekiqOptions
end
