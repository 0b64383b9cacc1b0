# Stands in for the module that has the name of this Proxmox host.
package PVE::INotify;

use v5.36;

sub nodename {
    return 'here';
}

1;
