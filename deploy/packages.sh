# The Debian packages that natter needs. deploy/install-deps reads these lists.

# Debian has llhttp 9 since version 13. Debian 12 and other distributions get its predecessor.
http_parser=libhttp-parser-dev
if grep -qsx ID=debian /etc/os-release && ! grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
    http_parser=libllhttp-dev
fi

# To build natter, besides GCC and CMake: see "Toolchain" in docs/guides/install.md.
packages_build=(
    libc6-dev binutils make ninja-build pkg-config ccache
    libev-dev            # the event loop
    libc-ares-dev        # host names
    libjansson-dev       # INFO and CONNECT
    libxxhash-dev        # hashing, header only
    "$http_parser"       # HTTP parser
    libmbedtls-dev       # TLS and certificates; SHA-1 and base64 for WebSocket
    libsodium-dev        # fast TLS encryption; signatures
    zlib1g-dev           # compression for WebSocket
    libcrypt-dev         # password hashes
    libcurl4-openssl-dev # HTTP client of the CLI
    libsmartcols-dev     # tables of the CLI
    libssl-dev           # fast encryption; TLS of the CLI
    file dpkg-dev        # for Debian packages of natter
    curl openssl         # for the commands in docs/: HTTP requests, keys and certificates
)

# To test natter, besides Node.js: test framework, sanitizers, fuzzers, linters, and other clients and servers.
packages_test=(
    libcriterion-dev
    clang-22 libclang-rt-22-dev lld-22
    llvm-22 # function names in sanitizer reports
    clang-format-22 clang-tidy-22 shellcheck
    nats-server
    libnats-dev                # the stock C client
    redis-server redis-tools   # the reference for Redis clients; redis-cli
    mosquitto                  # the reference for MQTT clients
    mosquitto-clients          # mosquitto_pub and mosquitto_sub
    ca-certificates            # for npm, which fetches the JavaScript clients
    gnutls-bin                 # another implementation of TLS
    bind9-dnsutils             # dig
    jq                         # for the commands in docs/
    valgrind                   # instruction counts for the benchmarks
    iproute2 nftables          # test networks that lose packets and split
    procps                     # ps, pgrep and sysctl
)

# For tests/tools/coverage.
packages_coverage=(gcovr)

# For deploy/release, which compiles in containers.
packages_release=(podman runc netavark iptables debootstrap)

# For the chaos test, of which tests/run --ci runs a part.
packages_chaos=(
    haproxy    # the load balancer
    prometheus # promtool, and a real Prometheus
    golang-go golang-github-nats-io-go-nats-dev # the Go client
)

# For the slow tests (tests/run --all): containers, packages and monitoring.
packages_full=(
    "${packages_chaos[@]}"
    podman runc catatonit # containers and pods
    netavark aardvark-dns iptables # their networks
    podman-compose        # deploy/compose/compose.yaml
    debootstrap           # clean Debian systems
    chromium fonts-inter pngquant # the web UI in a real browser, and its screenshots
    firefox-esr webkit2gtk-driver xvfb # two more browsers; WebKitGTK needs a display
    tmux                  # recordings of the CLI for the documentation
    python3               # the web servers of deploy/examples/discovery and deploy/examples/chat
    default-jdk-headless  # deploy/examples/history
    python3-jwt python3-cryptography # tokens of another library
    nginx                 # a load balancer that finds services
    dnsmasq-base          # a DNS forwarder, without its service
    libnginx-mod-stream   # nginx with the PROXY protocol
    libnginx-mod-nchan    # the benchmark of browsers
    dnsperf               # the benchmark of service discovery
    beanstalkd            # the benchmark of work queues
    python3-redis python3-channels-redis python3-socketio python3-requests # Redis clients and frameworks
    ruby-actioncable ruby-redis php-cli php-redis
    python3-paho-mqtt     # an MQTT client
    systemd               # systemd-analyze
    systemd-container     # systemd-nspawn boots a clean Debian system
    qemu-system-x86 busybox-static # a virtual machine with cgroup v2
    qemu-user-static      # arm64 binaries
    zsh fish groff-base   # completion and manual pages of the CLI
)

# Each of these packages starts a service of the same name, which deploy/install-deps disables.
packages_servers=(nats-server redis-server mosquitto prometheus haproxy nginx beanstalkd)

# These commands may also come from other sources. If the command exists, its package is not installed.
declare -A packages_command=([nats-server]=nats-server [ccache]=ccache
    [curl]=curl [openssl]=openssl [iproute2]=ip [nftables]=nft)
