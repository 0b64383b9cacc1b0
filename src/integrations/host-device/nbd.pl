# The driver `nbd`: the kernel's own client has the connection, and does all I/O. The keeper holds the same socket, sees when it ends, and gives the kernel
# another one. Requests wait in the kernel meanwhile. Without a keeper the device stays, and the next keeper finds it by the name of its backend.
use strict;
use warnings;

our %given;

my $NOT_FOUND      = 3;      # as an exit status
my $ATTACH_SECONDS = 30;
my $RETRY_SECONDS  = 0.2;
my $SECTOR_BYTES   = 512;
# Requests that were under way when a connection ended are sent again when they are this old. The kernel looks once in as long.
my $RESEND_MS = 3000;
# Between two offers of one connection.
my ($FIRST_OFFER_SECONDS, $LAST_OFFER_SECONDS) = (0.1, 5);

# Generic netlink (linux/netlink.h, linux/genetlink.h) and its family `nbd` (linux/nbd-netlink.h).
my ($REQUEST_AND_ACKNOWLEDGE, $ERROR, $NESTED) = (1 | 4, 2, 0x8000);
my ($CONTROLLER, $GET_FAMILY, $FAMILY_ID, $FAMILY_NAME) = (16, 3, 1, 2);
my ($CONNECT, $DISCONNECT, $RECONFIGURE) = (1, 2, 3);
my ($INDEX, $SIZE, $BLOCK_SIZE, $TIMEOUT, $SERVER_FLAGS, $CLIENT_FLAGS, $SOCKETS, $DEAD_TIMEOUT, $BACKEND) = (1 .. 8, 10);
my $DISCONNECT_ON_CLOSE = 2;

# Volumes of two clusters may have one number, and what an earlier opening has left is not for the next one.
my $backend = $given{backend} // "$given{directory}/$given{id} $given{server} $given{export}";
my $family;
my $index;          # the device is /dev/nbdINDEX
my $leaving = 0;
my $server;

sub keep {
    find_family();
    $index = device_of_backend();
    # A new connection would revive a device that has lost writes.
    my $has_failed = defined $index && shown_state() eq 'failed';
    ($server, my $size) = defined $index ? () : make_device();
    show_state('') if !$has_failed;
    # An adopted device may have the time limit of an earlier version.
    reconfigure(number($DEAD_TIMEOUT, $given{waitSeconds})) if !$server;
    resend_early();
    local $SIG{CHLD} = 'IGNORE';
    my $seconds = $FIRST_OFFER_SECONDS;
    local $SIG{TERM} = sub {
        let_go();
        $seconds = $FIRST_OFFER_SECONDS;
        # By another process: what may have to be written back needs the connection.
        my $child = fork;
        return if $child;
        note("cannot start a process: $!") if !defined $child;
        open_and_close() if defined $child;
        exit 0 if defined $child;
    };
    local $SIG{USR1} = sub { end('the wait was ended on request') };
    attached("/dev/nbd$index");
    end('they have failed before') if $has_failed;
    while (1) {
        if (!$server || ends_within($server, $seconds)) {
            ($server, $size) = reconnect();
            $seconds = $FIRST_OFFER_SECONDS;
        }
        # The kernel takes a connection only when it has noticed the end of its own, and does not say whether it has.
        reconfigure(socket_attribute($server));
        show_size($size, $seconds) if $seconds > $FIRST_OFFER_SECONDS;
        $seconds *= 2 if $seconds < $LAST_OFFER_SECONDS;
    }
}

# Ends what a keeper that has died has left.
sub forget {
    find_family();
    $index = device_of_backend() // return;
    let_go();
    open_and_close();
    return;
}

# The kernel disconnects the device when the last one closes it.
sub let_go {
    $leaving = $DISCONNECT_ON_CLOSE;
    reconfigure();
    return;
}

sub open_and_close {
    return if !is_ours($index);
    open my $device, '<', "/dev/nbd$index" or return note("cannot open /dev/nbd$index: $!");
    close $device;
    return;
}

sub close_connections {
    close $server if $server;
    return;
}

sub open_own_device {
    return if !is_ours($index);
    open my $device, '<', "/dev/nbd$index" or return;
    return is_ours($index) ? $device : ();
}

sub find_family {
    has_nbd() or give_up(5, 'this kernel has no module nbd, or is older than Linux 5.14');
    my $answer = eval { ask($CONTROLLER, $GET_FAMILY, attribute($FAMILY_NAME, "nbd\0")) } or give_up(5, "cannot use the kernel's module nbd: $@->[1]");
    my %found = attributes($answer);
    $family = unpack 'S', $found{$FAMILY_ID};
    return;
}

sub device_of_backend {
    opendir my $devices, '/sys/block' or return;
    my ($found) = grep { /^nbd\d+$/ && is_ours(substr $_, 3) } readdir $devices;
    return $found && substr $found, 3;
}

sub is_ours {
    my ($number) = @_;
    return read_line("/sys/block/nbd$number/backend") eq $backend;
}

# The kernel picks one that nobody has open.
sub make_device {
    my ($server, $size, $flags) = eval { connect_to_server($ATTACH_SECONDS) } or give_up(@{$@});
    my $read_only = 2;
    $flags |= $read_only if $given{readOnly} eq 'yes';
    my $answer = eval {
        ask(
            $family, $CONNECT,
            number($SIZE, $size), number($BLOCK_SIZE, $SECTOR_BYTES), number($SERVER_FLAGS, $flags),
            number($TIMEOUT, 0), number($DEAD_TIMEOUT, $given{waitSeconds}),
            attribute($BACKEND, "$backend\0"), socket_attribute($server)
        );
    } or give_up(5, "the kernel makes no device: $@->[1]");
    my %made = attributes($answer);
    $index = unpack 'L', $made{$INDEX};
    return ($server, $size);
}

sub resend_early {
    open my $timeout, '>', "/sys/block/nbd$index/queue/io_timeout" or return note("requests of a lost connection wait for 30 seconds: $!");
    print {$timeout} $RESEND_MS;
    close $timeout;
    return;
}

# Whoever tells the kernel to disconnect the device ends its keeper.
sub reconfigure {
    my (@changes) = @_;
    my @device = (attribute($INDEX, pack 'L', $index), attribute($BACKEND, "$backend\0"), number($CLIENT_FLAGS, $leaving));
    return if is_ours($index) && eval { ask($family, $RECONFIGURE, @device, @changes) };
    detached() if !is_ours($index);
    note("the kernel refuses a change: $@->[1]");
    return;
}

sub reconnect {
    show_state('waiting');
    while (1) {
        select undef, undef, undef, $RETRY_SECONDS;
        detached() if !is_ours($index);
        my ($server, $size) = eval { connect_to_server($ATTACH_SECONDS) };
        if ($server) {
            show_state('');
            return ($server, $size);
        }
        end($@->[1]) if $@->[0] == $NOT_FOUND;
    }
}

sub has_requests {
    return read_line("/sys/block/nbd$index/inflight") =~ /[1-9]/;
}

# The volume was removed, or closed, or an operator has ended the wait: nobody will ever serve this device again. Who still uses it gets errors at once.
sub end {
    my ($reason) = @_;
    note("requests fail: $reason");
    # The kernel does not compare the backend here, and the last attempt to connect may have taken long.
    detached() if !is_ours($index);
    # The kernel disconnects only between two requests, and may be blocked in the middle of one that the node does not read.
    shutdown $server, 2 if $server;
    ask($family, $DISCONNECT, attribute($INDEX, pack 'L', $index));
    show_state('failed');
    select undef, undef, undef, $RETRY_SECONDS while is_ours($index);
    detached();
}

# Data that comes for the kernel wakes nobody here.
sub ends_within {
    my ($server, $seconds) = @_;
    my $watched = pack 'l s s', fileno $server, 0, 0;
    my $time    = pack 'q q', int $seconds, 1e9 * ($seconds - int $seconds);
    system_call('ppoll', $watched, 1, $time, 0, 0);
    return unpack('x6 s', $watched) != 0;
}

# For a change of the size newer kernels wait until nothing is under way, and take no connection meanwhile. So all that an earlier connection has left has
# to be sent again before.
sub show_size {
    my ($size, $seconds) = @_;
    return if int($size / $SECTOR_BYTES) == read_line("/sys/block/nbd$index/size");
    return if $seconds * 1000 < $RESEND_MS && has_requests();
    reconfigure(number($SIZE, $size));
    return;
}

# ---- netlink ----

sub netlink_socket {
    my ($netlink, $raw, $generic) = (16, 3, 16);
    socket my $socket, $netlink, $raw, $generic or give_up(5, "cannot talk to the kernel: $!");
    bind $socket, pack 'S x2 L L', $netlink, 0, 0 or give_up(5, "cannot talk to the kernel: $!");
    return $socket;
}

# The attributes of the answer. Dies with errno and what it means when the kernel refuses.
sub ask {
    my ($to, $command, @attributes) = @_;
    my $socket = netlink_socket();
    my $body   = pack('C C x2', $command, 1) . join '', @attributes;
    syswrite $socket, pack('L S S L L', 16 + length $body, $to, $REQUEST_AND_ACKNOWLEDGE, 1, 0) . $body;
    my $answer = "\0";
    while (sysread $socket, my $messages, 65536) {
        while (length $messages) {
            my ($length, $type) = unpack 'L S', $messages;
            if ($type == $ERROR) {
                my $errno = -unpack 'x16 l', $messages;
                return $answer if $errno == 0;
                $! = $errno;
                die [$errno, "$!"];
            }
            $answer = substr $messages, 20, $length - 20;
            substr $messages, 0, $length + 3 & ~3, '';
        }
    }
    die [0 + $!, "no answer: $!"];
}

sub attribute {
    my ($type, $value) = @_;
    return pack('S S', 4 + length $value, $type) . $value . "\0" x (-length($value) & 3);
}

sub number {
    my ($type, $value) = @_;
    return attribute($type, pack 'Q', $value);
}

sub socket_attribute {
    my ($server) = @_;
    my ($item, $descriptor) = (1, 1);
    return attribute($SOCKETS | $NESTED, attribute($item | $NESTED, attribute($descriptor, pack 'L', fileno $server)));
}

# By type; of nested ones by place.
sub attributes {
    my ($bytes) = @_;
    my %found;
    while (length $bytes >= 4) {
        my ($length, $type) = unpack 'S S', $bytes;
        $found{ $type & ~$NESTED } = substr $bytes, 4, $length - 4;
        substr $bytes, 0, $length + 3 & ~3, '';
    }
    return %found;
}

1;
