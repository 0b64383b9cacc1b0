# Stands in for Proxmox's client of the QEMU monitor.
package PVE::QemuServer::Monitor;

use v5.36;

use IO::Socket::UNIX;
use JSON::PP qw(decode_json encode_json);

our $DIRECTORY;

sub mon_cmd {
    my ($vmid, $command, %arguments) = @_;
    delete $arguments{timeout};
    my $socket = IO::Socket::UNIX->new(Peer => "$DIRECTORY/$vmid.qmp");
    # The hosts of all tests share /proc, so the plugin also finds the VMs of others. Those use no disk of this host.
    return [] if !$socket && $command eq 'query-named-block-nodes';
    die "VM $vmid is not running\n" if !$socket;
    print {$socket} encode_json({ execute => 'qmp_capabilities' });
    print {$socket} encode_json({ execute => $command, arguments => \%arguments, id => 1 });
    while (my $line = <$socket>) {
        my $message = decode_json($line);
        next if !$message->{id};
        die "$message->{error}{desc}\n" if $message->{error};
        return $message->{return};
    }
    die "VM $vmid has closed its monitor\n";
}

1;
