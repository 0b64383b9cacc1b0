# shellcheck shell=sh
# Proxmox VE loads each module in PROXMOX_PLUGINS. The package cannot ship links there: other hosts must not get that directory.
PROXMOX_LIBRARY=/usr/share/perl5/PVE/Storage.pm
PROXMOX_PLUGINS=/usr/share/perl5/PVE/Storage/Custom
PACKAGED_PLUGINS=/usr/share/archipelago/proxmox/PVE/Storage/Custom
PLUGIN_NAMES='Archipelago ArchipelagoPlugin.pm'

LVM_DIRECTORY=/etc/lvm
# Proxmox and our guide spell this rule differently, so a removal takes only the package's own.
LVM_RULE='"r|^/dev/nbd|",'
LVM_COMMENT='# The package archipelago has added the rule for nbd, and removes it again. While this line stays, it adds none.'

# is_plugin_link NAME
is_plugin_link() {
  [ "$(readlink "${DPKG_ROOT:-}$PROXMOX_PLUGINS/$1")" = "$PACKAGED_PLUGINS/$1" ]
}

# Proxmox's packages respond to this trigger after this script has ended. They reload their daemons and restart the HA
# services, as in their own upgrades, which stops no guest.
reload_proxmox() {
  dpkg-trigger --no-await pve-api-updates ||
    say "warning: Proxmox VE has not reloaded its plugins. Run: dpkg-trigger --no-await pve-api-updates; dpkg --triggers-only --pending"
}

# Adds no link beside a foreign file, because the modules of two versions must not be mixed.
link_proxmox_plugin() {
  for name in $PLUGIN_NAMES; do
    path=${DPKG_ROOT:-}$PROXMOX_PLUGINS/$name
    if { [ -e "$path" ] || [ -L "$path" ]; } && ! is_plugin_link "$name"; then
      say "warning: $PROXMOX_PLUGINS/$name overrides the Proxmox VE plugin of this package. Remove it, and run: dpkg-reconfigure archipelago"
      return
    fi
  done
  # pveproxy runs as www-data.
  (umask 022 && mkdir -p "${DPKG_ROOT:-}$PROXMOX_PLUGINS")
  for name in $PLUGIN_NAMES; do
    is_plugin_link "$name" || ln -s "$PACKAGED_PLUGINS/$name" "${DPKG_ROOT:-}$PROXMOX_PLUGINS/$name"
  done
  reload_proxmox
}

unlink_proxmox_plugin() {
  was_linked=false
  for name in $PLUGIN_NAMES; do
    if is_plugin_link "$name"; then
      rm "${DPKG_ROOT:-}$PROXMOX_PLUGINS/$name"
      was_linked=true
    fi
  done
  "$was_linked" || return 0
  # If Proxmox was removed first, the links have kept dpkg from removing its directories.
  for path in "$PROXMOX_PLUGINS" /usr/share/perl5/PVE/Storage /usr/share/perl5/PVE; do
    if dpkg-query --search "$path" >/dev/null 2>&1 || ! rmdir "${DPKG_ROOT:-}$path" 2>/dev/null; then break; fi
  done
  if grep -qs '^archipelago:' "${DPKG_ROOT:-}/etc/pve/storage.cfg"; then
    say "warning: /etc/pve/storage.cfg has storages of the type archipelago. Without the plugin, any change of a storage from this host deletes their entries for all hosts."
  fi
  reload_proxmox
}

# lvm_filter DIRECTORY: prints the filter that LVM would use with this configuration. It fails if none is set.
lvm_filter() {
  LVM_SYSTEM_DIR=$1 LVM_SUPPRESS_FD_WARNINGS=1 lvmconfig devices/global_filter 2>/dev/null
}

# edit_lvm_filter EXPECTED_FILTER SED_ARGUMENT...: replaces lvm.conf, but only if LVM then has the expected filter.
edit_lvm_filter() {
  expected=$1
  shift
  file=$(readlink -f "${DPKG_ROOT:-}$LVM_DIRECTORY/lvm.conf") && draft=$(mktemp -d "$file.XXXXXX") || return 1
  cp -p "$file" "$draft/lvm.conf" && sed -i "$@" "$draft/lvm.conf" && [ "$(lvm_filter "$draft")" = "$expected" ] &&
    sync "$draft/lvm.conf" && mv "$draft/lvm.conf" "$file" && result=0 || result=1
  rm -rf "$draft"
  return "$result"
}

# Otherwise Proxmox scans the disks of guests for volume groups, and waits for them while the node is down. The rule
# comes first, because the first match decides.
add_lvm_rule() {
  # Proxmox sets its own filter, which now has such a rule, only where there is none.
  filter=$(lvm_filter "${DPKG_ROOT:-}$LVM_DIRECTORY") || return 0
  case $filter in *nbd*) return 0 ;; esac
  if grep -qsF "$LVM_COMMENT" "${DPKG_ROOT:-}$LVM_DIRECTORY/lvm.conf"; then return 0; fi
  remedy='Add "r|/dev/nbd.*|" at the start of global_filter, unless this host needs LVM on those devices.'
  if ls -d "${DPKG_ROOT:-}"/sys/class/block/nbd*/holders/* >/dev/null 2>&1; then
    say "warning: keeping LVM's filter, because an NBD device is part of another device. $remedy"
  elif edit_lvm_filter "global_filter=[$LVM_RULE${filter#*\[}" \
    -e "s!^\([[:space:]]*\)\(global_filter[[:space:]]*=[[:space:]]*\[\)!\1$LVM_COMMENT\n\1\2$LVM_RULE!"; then
    say "LVM now ignores /dev/nbd*: see global_filter in $LVM_DIRECTORY/lvm.conf"
  else
    say "warning: cannot change LVM's filter in $LVM_DIRECTORY/lvm.conf. $remedy"
  fi
}

remove_lvm_rule() {
  grep -qsF "$LVM_COMMENT" "${DPKG_ROOT:-}$LVM_DIRECTORY/lvm.conf" || return 0
  expected=$(lvm_filter "${DPKG_ROOT:-}$LVM_DIRECTORY" | sed "s!$LVM_RULE!!")
  edit_lvm_filter "$expected" -e "\!$LVM_COMMENT!d" -e "s!$LVM_RULE!!" ||
    say "warning: cannot remove the rule for nbd from global_filter in $LVM_DIRECTORY/lvm.conf"
}

update_proxmox_plugin() {
  if [ -e "${DPKG_ROOT:-}$PROXMOX_LIBRARY" ]; then
    link_proxmox_plugin
    add_lvm_rule
  else
    unlink_proxmox_plugin
    remove_lvm_rule
  fi
}
