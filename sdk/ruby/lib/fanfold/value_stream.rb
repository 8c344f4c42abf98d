# frozen_string_literal: true

module Fanfold
  # The encoding of ReadValue, a streaming call of the Connect protocol. Each message follows a byte of
  # flags and its length.
  module ValueStream
    PATH = "/fanfold.v1.Fanfold/ReadValue"
    CONTENT_TYPE = "application/connect+json"
    PREFIX = "CN"
    PREFIX_BYTES = 5

    # Returns the path, body and headers of the request.
    def self.request(**fields)
      message = JSON.generate(fields).b
      [PATH, [0, message.bytesize].pack(PREFIX) + message, { "Content-Type" => CONTENT_TYPE }]
    end

    # Returns the JSON of the value. After an error in the stream, it is incomplete.
    def self.value_of(response)
      value = "".b
      offset = 0
      while offset + PREFIX_BYTES <= response.bytesize
        _, length = response.unpack(PREFIX, offset:)
        message = JSON.parse(response.byteslice(offset + PREFIX_BYTES, length))
        value << message.fetch("data", "").unpack1("m")
        offset += PREFIX_BYTES + length
      end
      value
    end
  end
  private_constant :ValueStream
end
