module peers/relay

go 1.27.0
