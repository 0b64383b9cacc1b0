# The sync agent: a child of the device helper that syncs the device's file system when its node requests that, before a
# snapshot. The node may be unprivileged or in another container, so the agent connects to it, on the NBD socket.
# src/gateway/nbd/sync-options.ts describes the messages.
package main;
use strict;
use warnings;

our %given;

my ($REGISTER, $DONE) = (0x41520001, 0x41520002);
my ($ACKNOWLEDGED, $SYNC_REQUEST) = (1, 0x41520001);
my $BLKFLSBUF       = 0x1261;
my $RETRY_SECONDS   = 0.2;
my $REFUSED_SECONDS = 2;
my $FOREVER_SECONDS = 1_000_000;

# The kernel cannot interrupt a sync, which needs the helper to serve its writes. So the agent is another process, and
# keeps none of the helper's connections.
sub start_sync_agent {
    my ($device) = @_;
    my $token = (split m{/}, $given{export})[5];
    return if !$token || $given{readOnly} eq 'yes';
    my $helper = $$;
    my $child  = fork // return note("cannot start the sync agent: $!");
    return if $child;
    local @SIG{qw(TERM USR1)} = ('DEFAULT') x 2;
    local $0 = "archipelago-sync $device";
    close_connections();
    my ($on_parent_death, $kill) = (1, 9);
    system_call('prctl', $on_parent_death, $kill, 0, 0, 0);
    while (getppid == $helper) {
        my $is_refused = eval { serve_sync_requests($token, $device) };
        select undef, undef, undef, $is_refused ? $REFUSED_SECONDS : $RETRY_SECONDS;    ## no critic (SleepViaSelect)
    }
    exit 0;
}

# Dies when the connection ends. Returns true if the node refuses the agent, as version 0.7.0 does.
sub serve_sync_requests {
    my ($token, $device) = @_;
    my $node = open_socket();
    my ($greeting_bytes, $fixed_newstyle) = (18, 1);
    exactly($node, $greeting_bytes, time + $FOREVER_SECONDS);
    syswrite $node, pack 'N a8 N N/a*', $fixed_newstyle, 'IHAVEOPT', $REGISTER, $token;
    return 1 if read_reply_type($node) != $ACKNOWLEDGED;
    while (read_reply_type($node) == $SYNC_REQUEST) {
        syswrite $node, pack 'a8 N N/a*', 'IHAVEOPT', $DONE, sync_file_system($device) ? '' : 'failed';
    }
    return 1;
}

sub read_reply_type {
    my ($node) = @_;
    my ($type, $length) = unpack 'x12 N N', exactly($node, 20, time + $FOREVER_SECONDS);
    exactly($node, $length, time + $FOREVER_SECONDS);
    return $type;
}

# Unlike syncfs, this request needs no mount point. It therefore reaches a mount in any namespace, does not make an
# unmount fail as busy, and leaves a write-back error for the unmap to report. The node sees failed writes itself.
sub sync_file_system {
    my ($device) = @_;
    return 1 if !is_mounted($device);
    my $handle = open_own_device();
    return 1 if $handle && ioctl $handle, $BLKFLSBUF, 0;
    note("cannot sync $device: $!");
    return !is_mounted($device);
}

# The device of a guest is left alone, because a sync would drop its page cache.
sub is_mounted {
    my ($device) = @_;
    my $name = $device =~ s{.*/}{}r;
    return 1 if grep { -d "/sys/fs/$_/$name" } qw(ext4 xfs);
    open my $mounts, '<', '/proc/self/mounts' or return 1;
    my @lines = <$mounts>;
    close $mounts;
    return scalar grep {/\A\Q$device\E[ ]/} @lines;
}

1;
