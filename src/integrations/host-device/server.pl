# Connecting to the node: the handshake of the NBD protocol (github.com/NetworkBlockDevice/nbd, doc/proto.md).
use strict;
use warnings;

my $UNAVAILABLE = 5;
my $NOT_FOUND   = 3;

our %given;

# The socket, the size in bytes and the transmission flags. Dies with an exit status and a reason.
sub connect_to_server {
    my ($patience_seconds) = @_;
    my $server   = open_socket();
    my $deadline = time + $patience_seconds;
    my ($magic, $kind, $offered) = unpack 'a8 a8 n', exactly($server, 18, $deadline);
    die [$UNAVAILABLE, "$given{server} does not speak the NBD protocol"] if "$magic$kind" ne 'NBDMAGICIHAVEOPT';
    my ($go, $no_zeroes) = (7, 2);
    syswrite $server, pack 'N a8 N N/a*', 1 | $offered & $no_zeroes, 'IHAVEOPT', $go, pack 'N/a* n', $given{export}, 0;
    return ($server, read_export($server, $deadline));
}

# Only NBD_CMD_DISC makes the node forget the client with the token in the export name, so this is for a device that
# has ended. Without an idle connection it makes a new one. A missing or stalled node must not delay the end for long.
sub end_client {
    my ($server) = @_;
    my ($patience_seconds, $disconnect) = (2, 2);
    my $token = (split m{/}, $given{export} // '')[5];
    return if !$token;
    local $SIG{ALRM} = sub { die [$UNAVAILABLE, 'the node does not answer'] };
    return eval {
        alarm $patience_seconds;
        ($server) = connect_to_server($patience_seconds) if !$server;
        syswrite $server, pack 'N n n x20', 0x25609513, 0, $disconnect;
        # The node closes the connection when the client is gone, so the next `volume map` does not find it.
        exactly($server, 1, time + $patience_seconds) while 1;
    } // alarm 0;
}

sub open_socket {
    my ($family, $address);
    if ($given{server} =~ m{^/}) {
        ($family, $address) = (1, pack 'S a108', 1, $given{server});
    }
    else {
        my ($host, $port) = $given{server} =~ /^(.+):(\d+)$/;
        my $packed = gethostbyname $host or die [$UNAVAILABLE, "the host $host has no IPv4 address"];
        ($family, $address) = (2, pack 'S n a4 x8', 2, $port, $packed);
    }
    socket my $server, $family, 1, 0 or die [$UNAVAILABLE, "cannot make a socket: $!"];
    connect $server, $address or die [$UNAVAILABLE, "cannot connect to $given{server}: $!"];
    my ($tcp, $no_delay) = (6, 1);
    setsockopt $server, $tcp, $no_delay, 1 if $family == 2;
    return $server;
}

sub read_export {
    my ($server, $deadline) = @_;
    my ($acknowledged, $info, $unknown) = (1, 3, 0x80000006);
    my @export;
    while (1) {
        my ($type, $length) = unpack 'x12 N N', exactly($server, 20, $deadline);
        my $data = exactly($server, $length, $deadline);
        die [$type == $unknown ? $NOT_FOUND : $UNAVAILABLE, "the node refuses: $data"] if $type >= 0x80000000;
        last if $type == $acknowledged;
        @export = unpack 'x2 Q> n', $data if $type == $info && unpack('n', $data) == 0;
    }
    return @export if @export;
    die [$UNAVAILABLE, 'the node does not tell the size of the volume'];
}

sub exactly {
    my ($server, $length, $deadline) = @_;
    my $bytes = '';
    while (length $bytes < $length) {
        vec(my $readable = '', fileno $server, 1) = 1;
        my $left = $deadline - time;
        die [$UNAVAILABLE, 'the node does not answer'] if $left <= 0;
        next if select($readable, undef, undef, $left) <= 0;
        sysread $server, $bytes, $length - length $bytes, length $bytes or die [$UNAVAILABLE, 'the node has closed the connection'];
    }
    return $bytes;
}

1;
