version: "2"
run:
  allow-parallel-runners: true # as in two checkouts
linters:
  default: none
  enable:
    - depguard
    - errorlint
    - exhaustive
    - forbidigo
    - gochecksumtype
    - godot
    - govet
    - ineffassign
    - sloglint
    - staticcheck
    - unused
  settings:
    exhaustive:
      default-signifies-exhaustive: true
      ignore-enum-types: "reflect.Kind|config.Type"
    sloglint:
      static-msg: true
      no-mixed-args: true
    godot:
      scope: toplevel
    staticcheck:
      # Kafka's own words are part of the contract: some are sentences.
      checks: ["all", "-ST1000", "-ST1003", "-ST1005", "-ST1016", "-QF1001", "-QF1008"]
    forbidigo:
      forbid:
        - pattern: '^time\.(Now|Since|Until|Sleep|After|AfterFunc|NewTimer|NewTicker|Tick)$'
          msg: cores take time from env
        - pattern: '^os\.(Open|OpenFile|Create|ReadFile|WriteFile|Remove|RemoveAll|Rename|Stat|Mkdir|MkdirAll|ReadDir)$'
          msg: cores touch files through env
    depguard:
      rules:
        cores:
          files: ["**/internal/{raft,controller,image,timeline,coordinator,replica,storage,tiered,record,metadata,broker,sim,format}/**", "!**/metadata/acl/host.go", "!$test"]
          deny:
            - {pkg: net, desc: cores talk through env}
            - {pkg: math/rand, desc: randomness comes from env by seed}
            - {pkg: math/rand/v2, desc: randomness comes from env by seed}
  exclusions:
    generated: strict
    rules:
      - path: '(_test\.go|^cmd/|^bench/|^test/|^examples/|^site/|^ottlatest/|internal/(limits/admission|security|cli|cluster|observe/console|observe/inspect|env|node|protocol|sim)/)'
        linters: [forbidigo]
      # These choose among constant messages, or test the escaping of a message.
      - path: '(internal/server/authz/audit|internal/telemetry/otlp/exporter|internal/cli/serve/log_test)\.go'
        text: message should be a string literal
