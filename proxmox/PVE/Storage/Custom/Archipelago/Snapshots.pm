# The snapshots of a disk.
#
# Terms: the snapshot SNAP of a disk is named VOLUME@SNAP. A stale snapshot has that name although Proxmox has forgotten
# it, or it belongs to a volume that had the disk's name before.
#
# Invariant: a snapshot is found by its origin and the end of its name, never by its name alone. Guest ids are reused,
# so a name may lead to the data of another guest. It also lets a disk's rename precede that of its snapshots.
package PVE::Storage::Custom::Archipelago::Snapshots;

use v5.36;

use Exporter qw(import);
use List::Util qw(first);
use PVE::Storage::Custom::Archipelago::Storage qw(untainted_id);

our @EXPORT_OK = qw(
    checked_snapname find_snapshot follow_rename get_named_snapshot get_snapshot is_temporary orphaned_snapshots
    remove_snapshot roll_back snapshots_of take_snapshot
);

# How long a rollback waits for the node to notice the end of the guest that Proxmox has just killed.
my $DETACH_SECONDS = 10;
# A request to a stalled owner can outlast its lease, and the next one reaches its successor.
my $ATTEMPT_SECONDS = 15;
my @FIELDS = qw(name id size origin originId protected);

# Returns the untainted name.
sub checked_snapname {
    my ($snapname) = @_;
    return ($snapname =~ /\A([A-Za-z0-9._+=-]{1,64})\z/)[0] // die "'$snapname' is no valid snapshot name\n";
}

# Proxmox takes these snapshots for a backup or a migration.
sub is_temporary {
    my ($snapname) = @_;
    return scalar($snapname =~ /\A(?:vzdump|__.+__)\z/);
}

# Returns the snapshots of a volume, without those that backups and exports manage.
sub snapshots_of {
    my ($storage, $volume) = @_;
    my @query = (origin => "id:$volume->{id}", kind => 'snapshot', internal => 'exclude', fields => join ',', @FIELDS);
    return map { with_snapname($_) } $storage->node->request('GET /v1/volumes', query => \@query)->@*;
}

# Returns the snapshots that have the name of a disk, and whose volume was removed.
sub orphaned_snapshots {
    my ($storage, $name) = @_;
    my @named = $storage->starting_with("$name\@", [kind => 'snapshot', internal => 'exclude'], @FIELDS);
    return map { with_snapname($_) } grep { !defined $_->{origin} } @named;
}

sub find_snapshot {
    my ($storage, $volume, $snapname) = @_;
    my @matches = grep { $_->{snapname} eq $snapname } snapshots_of($storage, $volume);
    my $name = name_of($storage, $volume, $snapname);
    my @of_prefix = grep { index($_->{name}, $storage->volume_name('')) == 0 } @matches;
    return @of_prefix == 1 ? $of_prefix[0] : first { $_->{name} eq $name } @matches;
}

sub get_snapshot {
    my ($storage, $volume, $snapname) = @_;
    return find_snapshot($storage, $volume, $snapname) // die "disk '$volume->{disk}' has no snapshot '$snapname'\n";
}

# Like `get_snapshot`, for a caller that continues by the snapshot's name.
sub get_named_snapshot {
    my ($storage, $volume, $snapname) = @_;
    my $snapshot = get_snapshot($storage, $volume, $snapname);
    give_name($storage, $volume, $snapshot);
    return $storage->get("$volume->{disk}\@$snapname");
}

# Afterwards the snapshot has the present data of the volume. An existing one stays only if that is true of it.
sub take_snapshot {
    my ($storage, $volume, $snapname) = @_;
    my $body = { name => name_of($storage, $volume, $snapname) };
    while (1) {
        my @tolerated = $storage->node->seconds_left > $ATTEMPT_SECONDS ? qw(exists timeout unavailable) : ();
        last if $storage->within($ATTEMPT_SECONDS)->change($volume, 'snapshot', $body, tolerate => \@tolerated);
        my $holder = holder_of($storage, $volume, $snapname);
        last if $holder && $holder->{originId} eq $volume->{id} && is_current($storage, $volume, $holder);
        $holder ? set_aside($storage, $volume, $holder) : $storage->node->pause;
    }
    return;
}

sub roll_back {
    my ($storage, $volume, $snapname) = @_;
    my $body = { snapshot => 'id:' . get_snapshot($storage, $volume, $snapname)->{id} };
    my $patience = $storage->node->within($DETACH_SECONDS);
    until ($storage->change($volume, 'revert', $body, tolerate => $patience->seconds_left > 0 ? ['in-use'] : [])) {
        $patience->pause;
    }
    return;
}

sub remove_snapshot {
    my ($storage, $snapshot) = @_;
    $storage->remove($snapshot, is_temporary($snapshot->{snapname}));
    return;
}

# Renames the snapshots after their volume. Those of a schedule keep their names, because it prunes no renamed one.
sub follow_rename {
    my ($storage, $volume, $previous_name) = @_;
    for my $snapshot (snapshots_of($storage, $volume)) {
        my $is_named_after_disk = $snapshot->{name} eq $storage->volume_name("$previous_name\@$snapshot->{snapname}");
        give_name($storage, $volume, $snapshot) if $is_named_after_disk && $snapshot->{name} !~ /-\d{8}T\d{6}Z\z/;
    }
    return;
}

sub give_name {
    my ($storage, $volume, $snapshot) = @_;
    my $body = { name => name_of($storage, $volume, $snapshot->{snapname}) };
    return if $snapshot->{name} eq $body->{name};
    return if $storage->change($snapshot, 'rename', $body, tolerate => ['exists']);
    set_aside($storage, $volume, $_) for holder_of($storage, $volume, $snapshot->{snapname});
    $storage->change($snapshot, 'rename', $body);
    return;
}

# Frees the name of a stale snapshot. Its data stays, because an operator may have taken it. The snapshot of another
# volume keeps the end of its name, by which that volume finds it.
sub set_aside {
    my ($storage, $volume, $stale) = @_;
    my $is_own = $stale->{originId} eq $volume->{id};
    return remove_snapshot($storage, $stale) if $is_own && is_temporary($stale->{snapname}) && !$stale->{protected};
    my $name =
        $is_own
        ? "$stale->{name}-stale-$stale->{id}"
        : $storage->volume_name("$volume->{disk}-stale-$stale->{id}\@$stale->{snapname}");
    $storage->change($stale, 'rename', { name => $name });
    warn "renamed the earlier snapshot '$stale->{name}' to '$name'\n";
    return;
}

# Returns the snapshot that has the name of the disk's snapshot, if any.
sub holder_of {
    my ($storage, $volume, $snapname) = @_;
    my $found = $storage->find("$volume->{disk}\@$snapname") // return;
    my $holder = $storage->fields_of($found, 'kind', @FIELDS);
    die "'$holder->{name}' is a volume, so no snapshot can get that name\n" if $holder->{kind} ne 'snapshot';
    return { with_snapname($holder)->%*, originId => $holder->{originId} // '' };
}

sub is_current {
    my ($storage, $volume, $snapshot) = @_;
    return 0 if $storage->fields_of($volume, 'size')->{size} != $snapshot->{size};
    my $diff = $storage->node->request("GET /v1/volumes/id:$snapshot->{id}/diff", query => [to => "id:$volume->{id}"]);
    return !$diff->{extents}->@* && !defined $diff->{next};
}

sub name_of {
    my ($storage, $volume, $snapname) = @_;
    return $storage->volume_name("$volume->{disk}\@" . checked_snapname($snapname));
}

sub with_snapname {
    my ($snapshot) = @_;
    my $id = untainted_id($snapshot);
    return { %$snapshot, id => $id, snapname => ($snapshot->{name} =~ /\@([^\@]*)\z/)[0] // '' };
}

1;
