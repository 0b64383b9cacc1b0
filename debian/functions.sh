has_systemd() {
  [ -z "${DPKG_ROOT:-}" ] && [ -d /run/systemd/system ]
}

say() {
  echo "archipelago: $*" >&2
}

# policy_allows UNIT ACTION. deb-systemd-invoke asks the same question, but it cannot start a job without waiting for it.
policy_allows() {
  [ -x /usr/sbin/policy-rc.d ] || return 0
  /usr/sbin/policy-rc.d "$1" "$2" || [ $? = 104 ]
}

# packaged_units PATTERN: the running units whose main process is this package's program, and not that of an npm installation.
packaged_units() {
  systemctl list-units --plain --no-legend --full --state=active,activating,reloading "$1" | while read -r unit _; do
    pid=$(systemctl show --property=MainPID --value "$unit")
    if grep -qsa '^/usr/lib/archipelago/' "/proc/$pid/cmdline"; then echo "$unit"; fi
  done
}

# node_of UNIT
node_of() {
  set -- "${1#*@}"
  echo "${1%.service}"
}
