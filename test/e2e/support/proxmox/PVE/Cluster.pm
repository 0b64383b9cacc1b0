# Stands in for Proxmox's list of the guests of all hosts.
package PVE::Cluster;

use v5.36;

our $GUESTS;

sub get_vmlist {
    return { ids => $GUESTS };
}

1;
