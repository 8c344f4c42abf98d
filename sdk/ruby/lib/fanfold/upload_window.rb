# frozen_string_literal: true

module Fanfold
  # Limits a worker's unacknowledged bytes to what its link delivers in about a second. So a request meets
  # its usual timeout on any link, and a frozen node is noticed as quickly as ever.
  class UploadWindow
    MIN = 4 << 10
    INITIAL = 32 << 10
    MAX = 8 << 20
    MAX_PIECE = 768 << 10

    attr_reader :size

    # A full window should take that many seconds.
    def initialize(seconds)
      @seconds = seconds
      @size = INITIAL
      @max_piece = MAX_PIECE # what a proxy's body limit admits
    end

    def piece_of(left) = [left, @size, @max_piece].min

    # Handles the acknowledgment of a piece that was sent with load bytes in flight. The window at most
    # doubles in a round trip. If most of it was unused, the piece says nothing about a larger one.
    def adjust(piece, load, took)
      speed = @seconds.fdiv(took) # 1 is as quick as necessary
      if speed < 0.5
        @size = [(speed * @size).to_i, MIN].max
      elsif speed > 1 && 2 * load >= @size
        @size = [@size + ([speed - 1, 1].min * piece).to_i, MAX].min
      end
    end

    # Handles a piece that got no answer. The next one goes to another address, and perhaps another proxy.
    def shrink(piece)
      @size = (piece / 2).clamp(MIN, @size)
      @max_piece = MAX_PIECE
    end

    # Handles a piece that a proxy has found too large. Returns whether the next will be smaller.
    def lower_max_piece(piece)
      @max_piece = (piece / 2).clamp(MIN, @max_piece)
      @max_piece < piece
    end
  end
  private_constant :UploadWindow
end
