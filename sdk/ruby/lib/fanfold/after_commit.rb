# frozen_string_literal: true

module Fanfold
  # Makes perform_later in a transaction wait for the commit. Otherwise the job could run before the commit,
  # or after a rollback. Rails 7.2 asks the adapter about that, but Rails 8 only reads a class attribute.
  module AfterCommit
    # Replaces the default of Rails 8 by nil, so that an application's false can be told from it.
    def self.install(base)
      return unless base.try(:enqueue_after_transaction_commit) == false

      base.enqueue_after_transaction_commit = nil
      base.singleton_class.prepend(self)
    end

    # Rails 8.1 ignores the setting in the configuration, but an application that has it has chosen.
    def self.configured_off?
      config = Rails.application&.config if defined?(Rails.application)
      [false, :never].include?(config.try(:active_job).try(:[], :enqueue_after_transaction_commit))
    end

    def enqueue_after_transaction_commit
      chosen = super
      return chosen unless chosen.nil?

      queue_adapter.is_a?(ActiveJob::QueueAdapters::FanfoldAdapter) && !AfterCommit.configured_off?
    end
  end
end
