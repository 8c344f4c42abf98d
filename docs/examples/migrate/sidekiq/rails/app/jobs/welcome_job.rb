# frozen_string_literal: true

class WelcomeJob < ActiveJob::Base
  queue_as :mail
  fanfold_options attempts: 6, unique: true

  def perform(email)
    Mailer.welcome(email, idempotency_key: job_id)
  end
end
