# The removals that must wait, as for a device that has remained on another host.
#
# Proxmox only warns if it cannot remove the disk of a destroyed guest. It then gives the id to the next guest, whose
# owner may attach every disk with that id.
#
# Terms: a pending volume or snapshot is named PREFIX.removed-ID.NAME with its own id, and has one of two labels. Their
# value is `trash` or `permanent`.
#
# 1. The host of the removal sets `proxmox/removed`, and ends the schedules.
# 2. It renames the volume. This step decides: the volume is no disk any more.
# 3. Once no client is left, any host replaces that label with `archipelago/removing`, and removes the volume.
#
# Invariant: a volume that an operator has renamed or restored is not pending. The trash drops only the second label,
# which must not be set earlier, because it disconnects host devices.
package PVE::Storage::Custom::Archipelago::Removals;

use v5.36;

use Exporter qw(import);
use List::Util qw(shuffle);
use PVE::Storage::Custom::Archipelago::Snapshots qw(is_temporary snapshots_of);

our @EXPORT_OK = qw(complete_removals defer_removal pending_removals remove_or_defer_snapshot removal_labels);

my $WAITING_LABEL = 'proxmox/removed';
my $REMOVING_LABEL = 'archipelago/removing';
# With the prefix and the id, this fits into the name of a volume.
my $NAME_LENGTH = 180;
# The node commits a change at once, and then waits for the statistics of other nodes, which may have failed.
my $CHANGE_SECONDS = 3;
# After these errors, a later status query tries again.
my @OBSTACLES = qw(conflict in-use not-found timeout unavailable);

sub removal_labels {
    return ($WAITING_LABEL, $REMOVING_LABEL);
}

# `$name` is that of the disk, or NAME@SNAP.
sub defer_removal {
    my ($storage, $volume, $name, $is_temporary) = @_;
    my $new_name = $storage->volume_name("removed-$volume->{id}." . substr $name =~ s/[^!-~]/_/gr, 0, $NAME_LENGTH);
    my %labels = ('proxmox/prefix' => undef, 'proxmox/vmid' => undef);
    $labels{$WAITING_LABEL} = $is_temporary ? 'permanent' : 'trash';
    # The removal that has timed out may still succeed.
    my @tolerated = (tolerate => [qw(not-found timeout)]);
    $storage->within($CHANGE_SECONDS)->change($volume, 'labels', \%labels, @tolerated);
    $storage->within($CHANGE_SECONDS)->change($volume, 'rename', { name => $new_name }, @tolerated);
    my $renamed = $storage->find_fields($volume, ['name']) // return;
    $storage->node->fail("'$name' was not removed", 'see `archipelago health`') if $renamed->{name} ne $new_name;
    warn "'$name' is now named '$new_name'. It may have a client or protection, and will be removed when it has none\n";
    return;
}

sub remove_or_defer_snapshot {
    my ($storage, $disk, $snapshot) = @_;
    my $is_temporary = is_temporary($snapshot->{snapname});
    return if eval { $storage->within($storage->node->seconds_left / 2)->remove($snapshot, $is_temporary); 1 };
    defer_removal($storage, $snapshot, "$disk\@$snapshot->{snapname}", $is_temporary);
    return;
}

# Returns the pending volumes and snapshots. Each has `id`, `name`, `disk`, `kind`, `labels`, `protected` and `mode`.
sub pending_removals {
    my ($storage) = @_;
    my @pending;
    for my $volume ($storage->starting_with('removed-', [], qw(kind labels protected))) {
        my $disk = former_disk($storage, $volume) // next;
        my ($mode) = grep { /\A(?:trash|permanent)\z/ } map { $volume->{labels}{$_} // () } removal_labels() or next;
        push @pending, { %$volume, disk => $disk, mode => $mode };
    }
    return @pending;
}

# The order is random, so that a removal which always takes all the time blocks no other.
sub complete_removals {
    my ($storage, @pending) = @_;
    # A recovery may have lost the rename with which an operator has kept a volume.
    return if !@pending || $storage->node->request('GET /v1/cluster/summary')->{gcSuspended};
    for my $volume (shuffle grep { !$_->{protected} } @pending) {
        last if $storage->node->seconds_left < 1;
        my $current = $storage->find_fields($volume, [qw(name clients)], tolerate => \@OBSTACLES) // next;
        next if $current->{clients} || $current->{name} ne $volume->{name};
        remove_pending($storage, $volume);
    }
    return;
}

sub remove_pending {
    my ($storage, $volume) = @_;
    if ($volume->{kind} eq 'volume') {
        # The call that has renamed the volume may have been killed before it removed these.
        my @snapshots = grep { !$_->{protected} && !defined former_disk($storage, $_) } snapshots_of($storage, $volume);
        remove_or_defer_snapshot($storage, $volume->{disk}, $_) for @snapshots;
    }
    if (defined $volume->{labels}{$WAITING_LABEL}) {
        my $labels = { $WAITING_LABEL => undef, $REMOVING_LABEL => $volume->{mode} };
        $storage->change($volume, 'labels', $labels, tolerate => \@OBSTACLES) // return;
    }
    $storage->remove($volume, $volume->{mode} eq 'permanent', tolerate => \@OBSTACLES);
    return;
}

# Returns the disk in the name of a pending volume or snapshot, or undef for another name.
sub former_disk {
    my ($storage, $volume) = @_;
    my $start = $storage->volume_name("removed-$volume->{id}.");
    my ($disk) = $volume->{name} =~ /\A\Q$start\E([^\@]+)/;
    return $disk;
}

1;
