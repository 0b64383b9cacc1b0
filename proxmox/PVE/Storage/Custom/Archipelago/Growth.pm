# Grows a disk, so that the `block_resize` which Proxmox then sends to QEMU succeeds.
#
# QEMU cannot grow an NBD disk, but accepts the size that the server has announced. The node closes the connection to a
# guest export at the first request after a growth, and QEMU learns the new size when it reconnects.
#
# Invariant: the volume grows only if the running guest can follow. Otherwise Proxmox would record the old size, and
# skip a repeated resize because the volume has the new one.
package PVE::Storage::Custom::Archipelago::Growth;

use v5.36;

use Exporter qw(import);
use List::Util qw(any);
use PVE::Storage::Custom::Archipelago::Devices qw(await_size is_mapped);
use PVE::Storage::Custom::Archipelago::Guests qw(command_line_of has_export monitor vmid_in);

our @EXPORT_OK = qw(grow_disk);

# `$running` is false for a stopped guest, and for every container.
sub grow_disk {
    my ($storage, $volume, $size, $running) = @_;
    my $is_mapped = is_mapped($storage, $volume->{disk});
    my $vmid = $running && guest_id($volume, $running);
    my @block_nodes = $vmid ? reconnecting_nodes($storage, $volume, $vmid) : ();
    die "cannot grow disk '$volume->{disk}': VM $vmid has attached it in an unknown way; stop the VM first\n"
        if $vmid && !@block_nodes && !$is_mapped;

    $storage->change($volume, 'resize', { size => int $size });
    await_size($storage, $volume, $size) if $is_mapped;
    for my $name (@block_nodes) {
        my $output = monitor($vmid, 'human-monitor-command', 'command-line' => qq{qemu-io $name "read -q 0 512"});
        die "disk '$volume->{disk}' has grown, but VM $vmid has not reconnected: $output" if $output =~ /\S/;
    }
    return;
}

# Returns the names of the block nodes that use the disk's guest export. Dies if one uses the disk's name instead.
sub reconnecting_nodes {
    my ($storage, $volume, $vmid) = @_;
    my @nodes = grep { $_->{drv} eq 'nbd' } monitor($vmid, 'query-named-block-nodes')->@*;
    die "cannot grow disk '$volume->{disk}' while VM $vmid runs, because its machine version is below 10.0 and it "
        . "uses no host device. Stop or migrate the VM first, and do not set archipelago-devices to 0\n"
        if any { has_export($_, $storage->volume_name($volume->{disk})) } @nodes;
    return map { $_->{'node-name'} } grep { has_export($_, $volume->{guestExport}) } @nodes;
}

# Proxmox passes the process id of QEMU. The guest need not be the one in the disk's name.
sub guest_id {
    my ($volume, $pid) = @_;
    return vmid_in(command_line_of($pid)) // ($volume->{disk} =~ /-([0-9]+)-/)[0];
}

1;
