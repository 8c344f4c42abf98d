# Regenerate with: go generate ./sdk/api/...   (needs the three tools of .ci/tools, built with -buildvcs=false; CI checks that nothing changes)
version: v2
plugins:
  - local: protoc-gen-go
    out: .
    opt: module=github.com/fanfold/fanfold
  # The stubs instantiate connect.Client for every call, which is slow to compile. They cannot share
  # one instantiation: Connect hands its type parameter to users' codecs and interceptors.
  # The option simple keeps Connect's generic wrappers out of their signatures. Otherwise every package
  # that mentions a client compiles those wrappers again.
  - local: protoc-gen-connect-go
    out: .
    opt: module=github.com/fanfold/fanfold,simple
  - local: protoc-gen-go-codecs
    out: .
    opt: module=github.com/fanfold/fanfold
