# shellcheck shell=sh
# Proxmox VE loads each module in PROXMOX_PLUGINS. The package cannot ship links there: other hosts must not get that directory.
PROXMOX_LIBRARY=/usr/share/perl5/PVE/Storage.pm
PROXMOX_PLUGINS=/usr/share/perl5/PVE/Storage/Custom
PACKAGED_PLUGINS=/usr/share/archipelago/proxmox/PVE/Storage/Custom
PLUGIN_NAMES='Archipelago ArchipelagoPlugin.pm'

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

update_proxmox_plugin() {
  if [ -e "${DPKG_ROOT:-}$PROXMOX_LIBRARY" ]; then link_proxmox_plugin; else unlink_proxmox_plugin; fi
}
