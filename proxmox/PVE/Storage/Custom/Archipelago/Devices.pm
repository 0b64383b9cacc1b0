# The host devices of a storage's disks.
#
# The path of a disk leads to its device through two links:
#
#     vm-100-disk-0  -> id:42
#     id:42          -> /dev/nbd0
#
# Invariant: the first link exists before the device does. An unmap thus finds every device, even after a crash, without
# a node, or after the volume was renamed or replaced. It starts no program if there is none. Links and device change
# only under the disk's lock file, whose time is that of the last activation.
package PVE::Storage::Custom::Archipelago::Devices;

use v5.36;

use Exporter qw(import);
use Fcntl qw(LOCK_EX LOCK_NB SEEK_END);
use File::Path qw(make_path);
use List::Util qw(any shuffle);
use PVE::Cluster ();
use PVE::INotify ();
use PVE::Storage::Custom::Archipelago::Guests qw(command_lines mentions);
use PVE::Storage::Custom::Archipelago::Links qw(path_of set_link);

our @EXPORT_OK = qw(await_size is_mapped map_device mapped_snapshots release_path unmap_abandoned unmap_device);

# How long after a disk's activation Proxmox may take to start the program that uses it.
my $OPEN_SECONDS = 60;
# A device that could not be unmapped is in use, as by a guest with another id. Each attempt delays the status.
my $RETRY_SECONDS = 600;
# The status starts no unmap with less time than this, because a busy host would kill each one before it ends.
my $UNMAP_SECONDS = 12;

sub is_mapped {
    my ($storage, $name) = @_;
    return defined mapped_id($storage, $name);
}

# Returns the names of the disk's snapshots that have a device, as NAME@SNAP.
sub mapped_snapshots {
    my ($storage, $name) = @_;
    return grep { index($_, "$name\@") == 0 } mapped_names($storage);
}

# Maps a volume or snapshot, and returns its link. The kernel reuses the numbers of devices, so a program that opens the
# device's own path late could get the disk of another guest. For the same reason, this never trusts an existing link.
sub map_device {
    my ($storage, $volume) = @_;
    my ($name, $id) = ($volume->{disk}, "id:$volume->{id}");
    my $lock = lock_disk($storage, $name);
    unmap_locked($storage, $name) if (mapped_id($storage, $name) // $id) ne $id;
    set_link($storage->{id}, $name, $id);
    my $result = $storage->node->run(['volume', 'map', $id, may_take_over($name) ? '--incoming' : ()]);
    my ($device) = ($result->{device} // '') =~ m{\A(/dev/[\w/-]+)\z} or die "`volume map` returned no device\n";
    set_link($storage->{id}, $id, $device);
    utime undef, undef, $lock;
    return path_of($storage->{id}, $name);
}

# Returns false if the disk's guest is on another host and stays there, so that `volume map` must refuse a second
# writer. The target of a live migration has that variable. For a guest of this host, a device elsewhere is abandoned.
sub may_take_over {
    my ($name) = @_;
    return 1 if $ENV{PVE_MIGRATED_FROM};
    my $guest = (PVE::Cluster::get_vmlist()->{ids} // {})->{ vmid_of($name) };
    return !$guest || $guest->{node} eq PVE::INotify::nodename();
}

# Returns true if the device has lost writes.
sub unmap_device {
    my ($storage, $name) = @_;
    return if !is_mapped($storage, $name);
    my $lock = lock_disk($storage, $name);
    return unmap_locked($storage, $name);
}

# Unmaps the unused devices of guests that are on another host, or gone, and those of the volumes in `@removed`. Proxmox
# leaves a disk active after a full clone, an import or a resize, and does not deactivate it when the stopped guest
# migrates. Its device would prevent a rollback and a removal on the new host.
sub unmap_abandoned {
    my ($storage, @removed) = @_;
    my @names = mapped_names($storage) or return;
    my %is_removed_id = map { ("id:$_->{id}" => 1) } @removed;
    my $is_removed_name = sub { return $_[0] =~ /-removed:/ || $is_removed_id{ mapped_id($storage, $_[0]) // '' } };
    my $guests = PVE::Cluster::get_vmlist()->{ids};
    for my $name (shuffle @names) {
        my $guest = $guests && $guests->{ vmid_of($name) };
        my $is_abandoned = $guests && !($guest && $guest->{node} eq PVE::INotify::nodename());
        next if !$is_abandoned && !$is_removed_name->($name);
        last if $storage->node->seconds_left < $UNMAP_SECONDS;
        my $lock = try_lock($storage, $name) // next;
        # The next guest with this id may have activated its own disk before the lock was taken.
        my $is_removed = $is_removed_name->($name);
        my $idle_seconds = time() - (stat $lock)[9];
        next if $idle_seconds < ($is_removed ? 0 : $OPEN_SECONDS);
        next if !$is_removed && is_named_by_process($storage, $name);
        next if eval { unmap_locked($storage, $name); 1 };
        my $retry_time = time() + $RETRY_SECONDS - $OPEN_SECONDS;
        utime $retry_time, $retry_time, $lock;
        release_locked($storage, $name) if $is_removed;
    }
    return;
}

# Gives the device of a removed disk another link, so that the next disk with its name can be mapped. No disk has a
# colon in its name.
sub release_path {
    my ($storage, $name) = @_;
    return if !is_mapped($storage, $name);
    my $lock = lock_disk($storage, $name);
    release_locked($storage, $name);
    return;
}

sub release_locked {
    my ($storage, $name) = @_;
    my $id = mapped_id($storage, $name) // return;
    my $new_name = sprintf 'vm-%d-removed:%s', vmid_of($name), $id =~ s/\Aid://r;
    my ($path, $new_path) = map { path_of($storage->{id}, $_) } $name, $new_name;
    rename $path, $new_path or die "cannot rename $path: $!\n";
    return;
}

sub vmid_of {
    my ($name) = @_;
    return ($name =~ /-([0-9]+)-/)[0];
}

# The device follows its volume in the background, and Proxmox grows the file system or the guest's disk at once.
sub await_size {
    my ($storage, $volume, $size) = @_;
    my $device = map_device($storage, $volume);
    while (device_size($device) < $size) {
        $storage->node->pause or die "disk '$volume->{disk}' has grown, but its device $device has not\n";
    }
    return;
}

sub device_size {
    my ($device) = @_;
    open my $file, '<', $device or die "cannot open $device: $!\n";
    my $size = sysseek($file, 0, SEEK_END) // die "cannot read the size of $device: $!\n";
    close $file;
    return $size;
}

# An unused device may be awaited: during a migration, the target's swtpm opens its state only at the end.
sub is_named_by_process {
    my ($storage, $name) = @_;
    my $path = path_of($storage->{id}, $name);
    return any { mentions($_, $path) } command_lines();
}

sub unmap_locked {
    my ($storage, $name) = @_;
    my $id = mapped_id($storage, $name) // return;
    my $result = $storage->node->run(['volume', 'unmap', $id]);
    for my $path (map { path_of($storage->{id}, $_) } $id, $name) {
        unlink $path or $!{ENOENT} or die "cannot remove $path: $!\n";
    }
    return $result && $result->{lostWrites};
}

sub mapped_names {
    my ($storage) = @_;
    my $path = path_of($storage->{id}, '');
    opendir my $directory, $path or return $!{ENOENT} ? () : die "cannot read $path: $!\n";
    return map { /\A((?:vm|base)-[^~]+)\z/ } readdir $directory;
}

sub mapped_id {
    my ($storage, $name) = @_;
    my $path = path_of($storage->{id}, $name);
    my $target = readlink($path) // return $!{ENOENT} ? undef : die "cannot read the link $path: $!\n";
    return ($target =~ /\A(id:[0-9]+)\z/)[0] // die "$path leads to $target, which is no volume\n";
}

# The lock lasts as long as the returned handle.
sub lock_disk {
    my ($storage, $name) = @_;
    my $lock;
    until ($lock = try_lock($storage, $name)) {
        $storage->node->pause or die "another task is still mapping or unmapping '$name'\n";
    }
    return $lock;
}

sub try_lock {
    my ($storage, $name) = @_;
    make_path(path_of($storage->{id}, ''));
    my $path = path_of($storage->{id}, "lock.$name");
    open my $lock, '>>', $path or die "cannot open $path: $!\n";    ## no critic (RequireBriefOpen): it is the lock
    return flock($lock, LOCK_EX | LOCK_NB) ? $lock : undef;
}

1;
