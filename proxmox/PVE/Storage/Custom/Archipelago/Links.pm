# The paths by which this host reaches the disks of a storage, and their host devices.
#
# Proxmox asks for the path of a disk before the disk exists, and as a user who cannot reach the node. Each path is
# therefore a symbolic link in the storage's directory, which the activation creates:
#
#     nbd.sock       -> the node's NBD socket
#     vm-100-disk-0  -> id:42
#     id:42          -> /dev/nbd0
#
# Invariant: the link with the id exists before the device does. An unmap thus finds every device, even after a crash,
# without a node, or after the volume was renamed or replaced. It starts no program if there is none.
package PVE::Storage::Custom::Archipelago::Links;

use v5.36;

use Exporter qw(import);
use Fcntl qw(SEEK_END);
use File::Path qw(make_path);
use PVE::Storage::Custom::Archipelago::Node qw(run_cli);

our @EXPORT_OK = qw(await_size is_mapped link_socket map_device mapped_snapshots path_of socket_of unmap_device);

our $DIRECTORY = '/run/archipelago-proxmox';

# A Unix socket's path has at most 107 bytes.
my $MAX_STORAGE_ID_LENGTH = 64;

# Returns an untainted path.
sub path_of {
    my ($storeid, $name) = @_;
    my ($checked) = $storeid =~ /\A([A-Za-z][A-Za-z0-9._-]*)\z/;
    die "the storage id '$storeid' is invalid, or longer than $MAX_STORAGE_ID_LENGTH characters\n"
        if !defined $checked || length $checked > $MAX_STORAGE_ID_LENGTH;
    my ($file) = $name =~ /\A([\w.+=\@:-]*)\z/a or die "'$name' is no valid name of a link\n";
    return "$DIRECTORY/$checked/$file";
}

sub socket_of {
    my ($storeid) = @_;
    return path_of($storeid, 'nbd.sock');
}

# Links the NBD socket that the URI of any volume names.
sub link_socket {
    my ($storeid, $volume) = @_;
    my ($encoded) = $volume->{uri} =~ /[?&]socket=([^&]+)/ or die "the Archipelago node has no NBD socket\n";
    set_link($storeid, 'nbd.sock', $encoded =~ s/%([0-9A-F]{2})/chr hex $1/gier);
    return;
}

sub is_mapped {
    my ($storeid, $name) = @_;
    return defined mapped_id($storeid, $name);
}

# Returns the names of the disk's snapshots that have a device, as NAME@SNAP.
sub mapped_snapshots {
    my ($storeid, $name) = @_;
    my $path = path_of($storeid, '');
    opendir my $directory, $path or return $!{ENOENT} ? () : die "cannot read $path: $!\n";
    return map { /\A(\Q$name\E\@[^~]+)\z/ } readdir $directory;
}

# Returns the device of a volume or snapshot. A saved path may be another volume's by now, so this always asks again.
sub map_device {
    my ($storage, $volume) = @_;
    my ($storeid, $name, $id) = ($storage->{id}, $volume->{disk}, "id:$volume->{id}");
    unmap_device($storeid, $name, $storage->node) if (mapped_id($storeid, $name) // $id) ne $id;
    set_link($storeid, $name, $id);
    my $result = $storage->node->run(['volume', 'map', $id]);
    my ($device) = ($result->{device} // '') =~ m{\A(/dev/[\w/-]+)\z} or die "`volume map` returned no device\n";
    set_link($storeid, $id, $device);
    return $device;
}

# `$node` is undefined if this host has none.
sub unmap_device {
    my ($storeid, $name, $node) = @_;
    my $id = mapped_id($storeid, $name) // return;
    my @arguments = ('volume', 'unmap', $id);
    $node ? $node->run(\@arguments) : run_cli(\@arguments, timeout => 60);
    for my $path (map { path_of($storeid, $_) } $id, $name) {
        unlink $path or $!{ENOENT} or die "cannot remove $path: $!\n";
    }
    return;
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

sub mapped_id {
    my ($storeid, $name) = @_;
    my $path = path_of($storeid, $name);
    my $target = readlink($path) // return $!{ENOENT} ? undef : die "cannot read the link $path: $!\n";
    return ($target =~ /\A(id:[0-9]+)\z/)[0] // die "$path leads to $target, which is no volume\n";
}

# Replaces the link atomically, because other guests and calls may be using it.
sub set_link {
    my ($storeid, $name, $target) = @_;
    my $path = path_of($storeid, $name);
    return if (readlink($path) // '') eq $target;
    make_path(path_of($storeid, ''));
    my $temporary = "$path~$$";
    unlink $temporary;
    symlink $target, $temporary and rename $temporary, $path or die "cannot create the link $path: $!\n";
    return;
}

1;
