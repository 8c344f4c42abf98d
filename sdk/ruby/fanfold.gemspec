# frozen_string_literal: true

Gem::Specification.new do |spec|
  spec.name = "fanfold"
  spec.version = "0.9.0"
  spec.summary = "Active Job adapter, client and worker of Fanfold, a durable workflow engine"
  spec.authors = ["The Fanfold maintainers"]
  spec.homepage = "https://github.com/fanfold/fanfold"
  spec.license = "Apache-2.0"
  spec.required_ruby_version = ">= 3.1"
  spec.files = Dir["lib/**/*.rb", "sig/*.rbs", "LICENSE", base: __dir__]
  spec.bindir = "exe"
  spec.executables = ["fanfold-worker"]
  spec.metadata["rubygems_mfa_required"] = "true"
end
