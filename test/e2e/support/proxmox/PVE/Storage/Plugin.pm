# Stands in for the base class of Proxmox's storage plugins, with only what our plugin takes from it.
package PVE::Storage::Plugin;

use v5.36;

our @SHARED_STORAGE = ();

# A stream of the format raw+size starts with its length, in 64 little-endian bits.
sub write_common_header {
    my ($stream, $size) = @_;
    return syswrite $stream, pack 'Q<', $size;
}

sub read_common_header {
    my ($stream) = @_;
    sysread($stream, my $header, 8) == 8 or die "the stream has no header\n";
    return unpack 'Q<', $header;
}

1;
