#!/usr/bin/perl
# Writes a device's page cache back, and before it that of the file system on it:
#
#     perl write-back.pl LOCK_FILE VOLUME_ID DEVICE [MOUNT_POINT]
#
# The kernel cannot interrupt this wait, so it needs a process of its own. Unlike fsync, it sends no request to a device
# that has no dirty page, which can therefore be unmapped without its node.
use strict;
use warnings;

use Config;

my $WRITES_LOST = 3;

# The device helpers lock the bytes below this one.
my $FIRST_LOCK_BYTE = 1 << 53;

my ($lock_file, $id, $device, $mount_point) = @ARGV;
my ($syncfs, $sync_file_range) = $Config{archname} =~ /\Aaarch64/ ? (267, 84) : (306, 277);

# An earlier attempt may be waiting still. Its successors wait here, where they can be killed.
open my $lock, '+>>', $lock_file or die "cannot open $lock_file: $!\n";    ## no critic (RequireBriefOpen)
my ($wait_for_lock, $exclusive) = (7, 1);
fcntl $lock, $wait_for_lock, pack 's s x4 q q l x4', $exclusive, 0, $FIRST_LOCK_BYTE + $id, 1, 0
    or die "cannot lock $lock_file: $!\n";

my $wait_write_wait = 1 | 2 | 4;
my $is_written      = !defined $mount_point || call_on($mount_point, $syncfs);
$is_written = call_on($device, $sync_file_range, 0, 0, $wait_write_wait) && $is_written;
exit($is_written ? 0 : $WRITES_LOST);

# A file system that has shut down may fail the open already. A path that is gone has nothing to write.
sub call_on {
    my ($path, $number, @arguments) = @_;
    open my $file, '<', $path or return not $!{EIO};
    my $result = syscall $number, fileno $file, @arguments;
    close $file;
    return $result == 0;
}
