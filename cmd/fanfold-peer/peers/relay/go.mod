module peers/relay

go 1.26.8
