# The paths by which this host reaches the disks of a storage.
#
# Proxmox asks for the path of a disk before the disk exists, and as a user who cannot reach the node. Each path is
# therefore a symbolic link in the storage's directory, which the activation creates: nbd.sock leads to the node's NBD
# socket, and a disk's name to its host device.
package PVE::Storage::Custom::Archipelago::Links;

use v5.36;

use Exporter qw(import);
use File::Path qw(make_path);

our @EXPORT_OK = qw(link_socket path_of set_link socket_of);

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
