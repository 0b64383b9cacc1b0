# The driver `fuse`: a file system of one file, with a loop device on it.
#
# Each request of the kernel becomes one request to the node, under the number that the kernel gave it, and is kept until it was answered. After a lost
# connection all that have no answer are sent again, in their order.
use strict;
use warnings;

our %given;

my $MAX_DATA_BYTES  = 1024 * 1024;
my $HEADERS_BYTES   = 4096;
my $MAX_QUEUED      = 128;
my $RETRY_SECONDS   = 0.2;
my $NOT_FOUND       = 3;       # as an exit status: the volume was removed, or closed, and nobody will ever serve this device again
my $ATTACH_SECONDS  = 30;
my $SOCKET_BYTES    = 4 * 1024 * 1024;
my $file            = "$given{directory}/$given{id}.disk";

# Operations of FUSE (linux/fuse.h) and commands of NBD.
my ($GETATTR, $SETATTR, $OPEN, $FUSE_READ, $FUSE_WRITE, $STATFS, $RELEASE, $FSYNC, $FLUSH, $INIT, $FALLOCATE) = (3, 4, 14, 15, 16, 17, 18, 20, 25, 26, 43);
my %UNANSWERED = map { $_ => 1 } 2, 36, 42;    # FORGET, INTERRUPT, BATCH_FORGET
my ($READ, $WRITE, $SYNC, $TRIM, $ZERO) = (0, 1, 3, 4, 6);
my ($ENOENT, $EINTR, $EIO, $EAGAIN, $ENODEV, $ENOSYS) = (2, 4, 5, 11, 19, 38);
my ($LOOP_CLR_FD, $LOOP_SET_CAPACITY) = (0x4C01, 0x4C07);

my ($kernel, $server, $size, $flags);
my %asked;                # what the node has to answer, by the kernel's number: [order, command, length, message, where it begins]
my $order = 0;
my @queue;                # of these, what is not sent
my $sent  = 0;            # how much of the first
my @spare;                # buffers to use again
my ($input, $at) = ('', 0);
my $opened  = 0;
my $shown   = 0;           # the size that the loop device has
my $helper;               # reads the path of the loop device
my $diskseq = '';         # the identity of the loop device (identity.ts), if the kernel has one
my $real_file;            # the path that the kernel shows for the file

sub keep {
    forget();
    end_predecessor();
    ($server, $size, $flags) = eval { connect_to_server($ATTACH_SECONDS) } or give_up(@{$@});
    connected();
    mount_file();
    my $read_only = $given{readOnly} eq 'yes' || $flags & 2;
    $helper = beside('losetup', '--find', '--show', '--direct-io=on', ($read_only ? '--read-only' : ()), $file);
    local $SIG{CHLD} = 'IGNORE';
    local $SIG{TERM} = \&detach;
    serve() while 1;
}

# A keeper that has died leaves a device that fails all I/O. If somebody still uses it, the kernel takes it away after that.
sub forget {
    opendir my $directory, $given{directory} or give_up(1, "cannot read $given{directory}: $!");
    $real_file = readlink('/proc/self/fd/' . fileno $directory) . "/$given{id}.disk";
    my %earlier = recorded();
    if ($earlier{diskseq} && $earlier{boot} eq boot_id()) {
        my $loop = pin(decoded($earlier{device}), $earlier{diskseq});
        ioctl $loop, $LOOP_CLR_FD, 0 if $loop;
    }
    # Without a sequence number, the path finds the device. A container may have another file at that path, but only a device on this one loses the path
    # with the mount.
    opendir my $devices, '/sys/block' or give_up(1, "cannot read /sys/block: $!");
    my %pinned = map { $_ => scalar pin($_, '') } map {"/dev/$_"} grep {/^loop\d+$/} readdir $devices;
    remove_file();
    ioctl $pinned{$_}, $LOOP_CLR_FD, 0 for grep { $pinned{$_} && !has_identity($_, '') } keys %pinned;
    return;
}

# The new device has another token, because it does not share the page cache of the old one.
sub end_predecessor {
    my %earlier = recorded() or return;
    local @given{qw(server export)} = map { decoded($_) } @earlier{qw(server export)};
    end_client();
    return;
}

# Unlinking the mount point removes the copies of the mount in other namespaces.
sub remove_file {
    my $lazy = 2;
    1 while system_call('umount2', $file, $lazy) == 0;
    unlink $file;
    return;
}

sub loop_attribute {
    my ($path, $name) = @_;
    return read_line('/sys/block/' . ($path =~ s{.*/}{}r) . "/$name");
}

sub has_identity {
    my ($path, $sequence) = @_;
    my $backing = loop_attribute($path, 'loop/backing_file');
    return $sequence ? $backing ne '' && loop_attribute($path, 'diskseq') eq $sequence : $backing eq $real_file;
}

# Opens a loop device if it has this identity. The kernel does not reuse its number while it is open.
sub pin {
    my ($path, $sequence) = @_;
    has_identity($path, $sequence) or return;
    open my $loop, '<', $path or return;
    return has_identity($path, $sequence) ? $loop : ();
}

# A device that is open elsewhere goes at its last close.
sub detach {
    return if !$given{device};
    leave() if $diskseq && !has_identity($given{device}, $diskseq);
    in_child(
        sub {
            my $loop = pin($given{device}, $diskseq) or return;
            ioctl $loop, $LOOP_CLR_FD, 0;
        }
    );
    return;
}

# Does not wait for the end of the mount, of which any namespace may have a copy.
sub leave {
    remove_file();
    detached(%asked ? () : $server);
}

# For work on the device, which may need answers of this process. If that dies, the child must not keep the file system waiting.
sub in_child {
    my ($work) = @_;
    my $child = fork // return note("cannot start a process: $!");
    return if $child;
    local $SIG{TERM} = 'DEFAULT';
    close_connections();
    $work->();
    exit 0;
}

sub close_connections {
    close $kernel;
    close $server if $server;
    return;
}

sub open_own_device {
    return pin($given{device}, $diskseq);
}

# Runs a command that needs answers of this process, which therefore must not wait for its end. What it says can be read.
sub beside {
    my (@command) = @_;
    pipe my $output, my $said or give_up(1, "cannot make a pipe: $!");
    my $child = fork // give_up(1, "cannot start a process: $!");
    return $output if $child;
    # A device that appeared after the death of this process would escape the cleanup.
    my ($on_parent_death, $kill) = (1, 9);
    system_call('prctl', $on_parent_death, $kill, 0, 0, 0);
    open STDOUT, '>&', $said;
    open STDERR, '>&', $said;
    exec @command or exit 1;
}

sub mount_file {
    sysopen $kernel, '/dev/fuse', 2 or give_up(5, "cannot open /dev/fuse: $!");
    be_nonblocking($kernel);
    open my $new, '>', $file or give_up(1, "cannot make $file: $!");
    close $new;
    my ($type, $options) = ('fuse', sprintf 'fd=%d,rootmode=100600,user_id=0,group_id=0', fileno $kernel);
    my $no_suid_no_devices = 2 | 4;
    system_call('mount', my $source = 'archipelago', $file, $type, $no_suid_no_devices, $options) == 0 or give_up(1, "cannot mount $file: $!");
    return;
}

sub be_nonblocking {
    my ($handle) = @_;
    my ($get, $set, $nonblocking) = (3, 4, 2048);
    fcntl $handle, $set, $nonblocking | fcntl $handle, $get, 0;
    return;
}

# One turn: what is there is taken, and what can leave leaves.
sub serve {
    my ($readable, $writable) = ('', '');
    vec($readable, fileno $kernel, 1) = 1 if @queue < $MAX_QUEUED;
    vec($readable, fileno $helper, 1) = 1 if $helper;
    vec($readable, fileno $server, 1) = 1 if $server;
    vec($writable, fileno $server, 1) = 1 if $server && @queue;
    return if select($readable, $writable, undef, $server ? undef : $RETRY_SECONDS) < 0;
    take_answers()  if $server && vec $readable, fileno $server, 1;
    take_requests() if @queue < $MAX_QUEUED;
    send_requests() if $server && @queue;
    finish_loop()   if $helper && vec $readable, fileno $helper, 1;
    reconnect()     if !$server;
    return;
}

sub finish_loop {
    my $said = <$helper> // '';
    close $helper;
    undef $helper;
    chomp $said;
    if ($said !~ m{^/dev/}) {
        # The cleanup may close a device, which must not wait for this process.
        close $kernel;
        forget();
        give_up(5, "cannot make a loop device: $said");
    }
    $diskseq = loop_attribute($said, 'diskseq');
    if (!$opened || !has_identity($said, '')) {
        remove_file();
        give_up(5, "another program has detached $said");
    }
    $given{device} = $said;
    $shown = $size;
    attached($said, $diskseq ? (diskseq => $diskseq) : ());
    return;
}

# ---- the kernel's side ----

sub take_requests {
    while (@queue < $MAX_QUEUED) {
        my $message = pop @spare // \my $new;
        my $length  = sysread $kernel, ${$message}, $MAX_DATA_BYTES + $HEADERS_BYTES;
        if (!defined $length) {
            push @spare, $message;
            last if $! == $EAGAIN;
            next if $! == $EINTR || $! == $ENOENT;
            note("cannot read requests: $!") if $! != $ENODEV;
            leave();
        }
        push @spare, $message if !take_request($message);
    }
    return;
}

# True when the message is needed until there is an answer.
sub take_request {
    my ($message) = @_;
    my ($operation, $number) = unpack 'x4 L a8', ${$message};
    if ($operation == $FUSE_WRITE) {
        my ($offset, $length) = unpack 'x48 Q L', ${$message};
        # The request to the node takes the place of the headers, right before the data.
        substr ${$message}, 52, 28, request($WRITE, $number, $offset, $length);
        ask($number, $WRITE, $length, $message, 52);
        return 1;
    }
    if ($operation == $FUSE_READ) {
        my ($offset, $length) = unpack 'x48 Q L', ${$message};
        ask($number, $READ, $length, \request($READ, $number, $offset, $length), 0);
    }
    elsif ($operation == $FSYNC) {
        ask($number, $SYNC, 0, \request($SYNC, $number, 0, 0), 0);
    }
    elsif ($operation == $FALLOCATE) {
        my ($offset, $length, $mode) = unpack 'x48 Q Q L', ${$message};
        my $command = $mode & 2 ? $TRIM : $ZERO;
        ask($number, $command, 0, \request($command, $number, $offset, $length), 0);
    }
    elsif (!$UNANSWERED{$operation}) {
        answer($number, reply_to($operation, ${$message}));
    }
    return 0;
}

sub request {
    my ($command, $number, $offset, $length) = @_;
    return pack 'N n n a8 Q> N', 0x25609513, 0, $command, $number, $offset, $length;
}

# What the node is not asked for: an error, and data.
sub reply_to {
    my ($operation, $message) = @_;
    return (0, attributes()) if $operation == $GETATTR || $operation == $SETATTR;
    if ($operation == $INIT) {
        my ($offered) = unpack 'x52 L', $message;
        my $async_reads_big_writes_async_direct_io_max_pages = 1 | 1 << 5 | 1 << 15 | 1 << 22;
        my $wanted = $offered & $async_reads_big_writes_async_direct_io_max_pages;
        return (0, pack 'L4 S2 L2 S x34', 7, 31, 0, $wanted, 64, 48, $MAX_DATA_BYTES, 1, $MAX_DATA_BYTES / 4096);
    }
    # Without the size of a block the loop device would discard nothing.
    return (0, pack 'x40 L L L x28', 4096, 255, 4096) if $operation == $STATFS;
    if ($operation == $OPEN) {
        my $direct_io_parallel_writes = 1 | 1 << 6;
        $opened++;
        return (0, pack 'Q L x4', 0, $direct_io_parallel_writes);
    }
    if ($operation == $RELEASE) {
        # The loop device has gone, so nobody needs the file any more. While there is none yet, this is a device that somebody else was faster to take.
        leave() if --$opened == 0 && !$helper;
        return (0, '');
    }
    return ($operation == $FLUSH ? 0 : $ENOSYS, '');
}

sub attributes {
    my ($regular_file, $links, $block) = (0100600, 1, 4096);
    return pack 'x16 Q Q Q x24 x12 L L x12 L x4', 1, $size, int(($size + 511) / 512), $regular_file, $links, $block;
}

sub answer {
    my ($number, $error, $data) = @_;
    syswrite $kernel, pack('L l a8', 16 + length $data, -$error, $number) . $data;
    return;
}

# ---- the node's side ----

sub ask {
    my ($number, @request) = @_;
    my $asked = $asked{$number} = [$order++, @request];
    push @queue, $asked;
    return;
}

sub send_requests {
    while (@queue) {
        my (undef, undef, undef, $message, $begin) = @{ $queue[0] };
        my $from   = $begin + $sent;
        my $length = syswrite $server, ${$message}, length(${$message}) - $from, $from;
        return $! == $EAGAIN ? () : lost("cannot write: $!") if !defined $length;
        $sent += $length;
        return if $begin + $sent < length ${$message};
        shift @queue;
        $sent = 0;
    }
    return;
}

# An answer of NBD has the length of the kernel's, and the number and the data at the same place.
sub take_answers {
    my $length = sysread $server, $input, $MAX_DATA_BYTES, length $input;
    return if !defined $length && $! == $EAGAIN;
    return lost('the connection has ended') if !$length;
    while (length($input) - $at >= 16) {
        my ($magic, $error, $number) = unpack "x$at N N a8", $input;
        my $asked = $asked{$number};
        return lost('the node has sent what is no answer') if $magic != 0x67446698 || !$asked;
        my (undef, $command, $data_bytes, $message) = @{$asked};
        my $answer_bytes = 16 + ($command == $READ && !$error ? $data_bytes : 0);
        last if length($input) - $at < $answer_bytes;
        if ($command == $WRITE && !$error) {
            answer($number, 0, pack 'L x4', $data_bytes);
        }
        else {
            substr $input, $at, 8, pack 'L l', $answer_bytes, -$error;
            syswrite $kernel, $input, $answer_bytes, $at;
        }
        push @spare, $message if $command == $WRITE;
        delete $asked{$number};
        $at += $answer_bytes;
    }
    substr $input, 0, $at, '';
    $at = 0;
    return;
}

sub lost {
    my ($reason) = @_;
    note($reason);
    close $server;
    undef $server;
    show_state('waiting');
    return;
}

sub reconnect {
    my ($new, @export) = eval { connect_to_server($ATTACH_SECONDS) };
    if ($new) {
        ($server, $size, $flags) = ($new, @export);
        connected();
        note('connected again');
    }
    elsif ($@->[0] == $NOT_FOUND) {
        note("requests fail: $@->[1]") if %asked;
        show_state('failed');
        answer($_, $EIO, '') for keys %asked;
        (%asked, @queue) = ();
    }
    else {
        show_state('waiting');
    }
    return;
}

sub connected {
    my ($level, $send_buffer) = (1, 32);
    setsockopt $server, $level, $send_buffer, pack 'i', $SOCKET_BYTES;
    be_nonblocking($server);
    show_state('');
    ($input, $at, $sent) = ('', 0, 0);
    @queue = sort { $a->[0] <=> $b->[0] } values %asked;
    show_size() if $shown && $shown != $size;
    return;
}

# A loop device takes the size that its file had when somebody last looked. What a look finds is dropped by the kernel when a write ends meanwhile.
sub show_size {
    note("the volume has $size bytes now, and had $shown");
    $shown = $size;
    in_child(
        sub {
            for (1 .. 100) {
                my $loop = pin($given{device}, $diskseq) or return;
                ioctl $loop, $LOOP_SET_CAPACITY, 0 if -s $file;
                return if loop_attribute($given{device}, 'size') == int($size / 512);
                close $loop;
                select undef, undef, undef, 0.1;
            }
        }
    );
    return;
}

1;
