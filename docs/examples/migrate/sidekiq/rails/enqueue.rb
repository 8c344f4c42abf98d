# frozen_string_literal: true

WelcomeJob.perform_later("ann@example.org")
WelcomeJob.set(wait: 1.second, priority: 0).perform_later("bob@example.org")
WelcomeJob.fanfold_schedule("probe", ["probe@example.org"], cron: "0 7 * * *", zone: "Europe/Paris")
