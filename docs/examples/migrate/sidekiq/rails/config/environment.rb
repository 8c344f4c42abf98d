# frozen_string_literal: true

require "rails"
require "active_job/railtie"
require "fanfold"

class Shop < Rails::Application
  config.root = File.expand_path("..", __dir__)
  config.load_defaults 6.1
  config.eager_load = false
  config.active_job.queue_adapter = :fanfold
end

# Stands in for a mail service.
module Mailer
  def self.welcome(email, idempotency_key:) = File.write("sent/#{idempotency_key}", email)
end

Rails.application.initialize!
