# Stands in for Proxmox's list of the guests of all hosts, and for their configuration files.
package PVE::Cluster;

use v5.36;

our $GUESTS;

sub get_vmlist {
    return { ids => $GUESTS };
}

sub get_config {
    my ($path) = @_;
    my ($node, $directory, $vmid) = $path =~ m{\Anodes/([^/]+)/(qemu-server|lxc)/([0-9]+)\.conf\z} or return;
    my $guest = $GUESTS->{$vmid};
    return if $guest->{node} ne $node || ($directory eq 'lxc') != (($guest->{type} // 'qemu') eq 'lxc');
    return $guest->{config};
}

1;
