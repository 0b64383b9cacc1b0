# Creates, renames and removes disks. Proxmox holds its cluster lock during each of these calls.
#
# Invariant: one request decides the outcome of each operation. The steps before it change no data, and a repeated call
# completes the steps after it.
package PVE::Storage::Custom::Archipelago::Disks;

use v5.36;

use Exporter qw(import);
use List::Util qw(any first);
use POSIX qw(ceil);
use PVE::Storage::Custom::Archipelago::Classes qw(class_field has_storage_class);
use PVE::Storage::Custom::Archipelago::Devices qw(mapped_snapshots release_path unmap_device);
use PVE::Storage::Custom::Archipelago::Guests qw(is_destroying_guest may_serve_guest);
use PVE::Storage::Custom::Archipelago::Removals qw(defer_removal removal_labels);
use PVE::Storage::Custom::Archipelago::Snapshots qw(follow_rename get_snapshot orphaned_snapshots snapshots_of);
use PVE::Storage::Custom::Archipelago::Storage qw(is_temporary_disk);

our @EXPORT_OK = qw(clone_disk create_disk free_names move_disk remove_disk unmap_disk update_labels);

my $SECTOR_BYTES = 512;
# Names that no list shows may be taken too: by an unfinished import, or by a client of a renamed volume.
my $NAME_ATTEMPTS = 8;
# After these times, the removal of a disk is deferred.
my $UNMAP_SECONDS = 20;
my $DELETION_SECONDS = 8;

# Returns the name of a new disk, which reads as zeros. Sizes are exact, because QEMU mirrors only between equal disks.
sub create_disk {
    my ($storage, $vmid, $name, $size_bytes) = @_;
    my $size = int(ceil($size_bytes / $SECTOR_BYTES)) * $SECTOR_BYTES;
    return create_numbered($storage, $vmid, 'POST /v1/volumes', { size => $size }) if !defined $name;
    my $body = new_volume($storage, $name, { size => $size });
    return $name if $storage->node->request('POST /v1/volumes', body => $body, tolerate => ['exists']);
    # Proxmox omits the zeros when it fills a new disk, and removes the disk if that fails.
    die "disk '$name' already exists in storage '$storage->{id}'\n" if !is_blank($storage, $storage->get($name), $size);
    return $name;
}

# Returns the name of a clone of the disk, or of its snapshot. The clone does not depend on either. A template has no
# snapshot for its clones, because operators do edit templates, and the clones would not get that change.
sub clone_disk {
    my ($storage, $volume, $snapname, $vmid) = @_;
    my ($kind, $source) = $snapname ? ('snapshots', get_snapshot($storage, $volume, $snapname)) : ('volumes', $volume);
    return create_numbered($storage, $vmid, "POST /v1/$kind/id:$source->{id}/clone", {});
}

# Renames a disk to `$new_name`, or else to a free name of the guest. Returns that name.
sub move_disk {
    my ($storage, $name, $vmid, $new_name) = @_;
    if (my $volume = $storage->find($name)) {
        $new_name //= (free_names($storage, $vmid))[0];
        die "disk '$new_name' already exists in storage '$storage->{id}'\n" if $storage->find($new_name);
        my $labels = { $storage->labels_of($new_name)->%*, 'proxmox/renamed-from' => $name };
        $storage->change($volume, 'labels', $labels);
        $storage->change($volume, 'rename', { name => $storage->volume_name($new_name) });
    } else {
        $new_name = find_moved($storage, $name, $vmid, $new_name)
            // die "storage '$storage->{id}' has no disk '$name'\n";
    }
    follow_rename($storage, $storage->get($new_name), $name);
    return $new_name;
}

# Removes a disk, and returns the snapshots that the caller must remove. A refusal thus leaves them intact. Only a disk
# that may serve a guest is refused, or one that is protected while its guest stays. Any other obstacle defers the
# removal.
sub remove_disk {
    my ($storage, $name) = @_;
    my $volume = $storage->find($name);
    my @snapshots = $volume ? snapshots_of($storage, $volume) : orphaned_snapshots($storage, $name);
    my $is_removed = eval {
        unmap_disk($storage->within($UNMAP_SECONDS), $name);
        $storage->within($DELETION_SECONDS)->remove($volume, is_temporary_disk($name)) if $volume;
        1;
    };
    my $is_protected;
    if (!$is_removed) {
        my $obstacle = $@;
        if (my $current = $volume && $storage->find_fields($volume, ['protected'])) {
            $is_protected = $current->{protected};
            die $obstacle if ($is_protected && !is_destroying_guest()) || may_serve_guest($storage, $volume);
            # The remedy in the error does not apply any more.
            warn 'deferring the removal: ', $obstacle =~ s/[.;] .*//r;
            defer_removal($storage, $volume, $name, is_temporary_disk($name));
        }
        release_path($storage, $_) for $name, mapped_snapshots($storage, $name);
    }
    if ($is_protected) {
        warn "'$name' stays, with its snapshots, until `archipelago volume unprotect id:$volume->{id}`\n";
        return;
    }
    warn "keeping the protected snapshot '$_->{name}'\n" for grep { $_->{protected} } @snapshots;
    return grep { !$_->{protected} } @snapshots;
}

sub unmap_disk {
    my ($storage, $name) = @_;
    unmap_device($storage, $_) for $name, mapped_snapshots($storage, $name);
    return;
}

# Gives an imported or restored volume the labels by which schedules select it. Ends a rename or a removal.
sub update_labels {
    my ($storage, $volume) = @_;
    my %ended = map { $_ => undef } 'proxmox/renamed-from', removal_labels();
    my $labels = { $storage->labels_of($volume->{disk})->%*, %ended };
    return if !any { ($labels->{$_} // '') ne ($volume->{labels}{$_} // '') } keys %$labels;
    $storage->change($volume, 'labels', $labels, tolerate => ['invalid-argument'])
        // warn "cannot label disk '$volume->{disk}', so schedules may omit it: it has too many labels\n";
    return;
}

# Returns the names for the guest's next disks. A template's disk keeps its number.
sub free_names {
    my ($storage, $vmid) = @_;
    my %is_taken = map { ($_->{disk} =~ s/\Abase-/vm-/r) => 1 } $storage->disks($vmid);
    my @names = grep { !$is_taken{$_} } map { "vm-$vmid-disk-$_" } 0 .. keys(%is_taken) + $NAME_ATTEMPTS;
    return @names[0 .. $NAME_ATTEMPTS - 1];
}

sub create_numbered {
    my ($storage, $vmid, $route, $body) = @_;
    my @names = free_names($storage, $vmid);
    my $created = first {
        $storage->node->request(
            $route,
            body => new_volume($storage, $_, $body),
            retry_query => [ifMissing => 'true'],
            tolerate => $_ eq $names[-1] ? [] : ['exists', 'in-use'],
        );
    } @names;
    return $created;
}

sub new_volume {
    my ($storage, $name, $body) = @_;
    my %fields = (name => $storage->volume_name($name), labels => $storage->labels_of($name));
    return { %$body, %fields, class_field($storage) };
}

# Returns true if a disk has this size and class, and was never used, as after a creation whose response was lost.
sub is_blank {
    my ($storage, $volume, $size) = @_;
    my @signs_of_use = qw(originId clients children allocatedBytes allocatedBytesOutdated unresponsiveNodes);
    my $fields = $storage->fields_of($volume, 'size', @signs_of_use);
    return 0 if !has_storage_class($storage, $volume);
    return $fields->{size} == $size && defined $fields->{allocatedBytes} && !any { $fields->{$_} } @signs_of_use;
}

# Returns the name that an earlier call has given to the disk, or undef.
sub find_moved {
    my ($storage, $name, $vmid, $new_name) = @_;
    my @candidates = defined $new_name ? $storage->find($new_name) // () : $storage->disks($vmid, 'labels');
    my @moved = grep { ($_->{labels}{'proxmox/renamed-from'} // '') eq $name } @candidates;
    return @moved == 1 ? $moved[0]{disk} : undef;
}

1;
