#!/usr/bin/perl
# Keeps a volume attached as a block device of this host, whatever happens to the daemons: one process for each device.
#
#     perl keeper.pl driver fuse directory /run/archipelago/mapped id 42 server /run/archipelago/nbd.sock export disk1
#
# Arguments are names and values, the latter percent-encoded. They become the record of the device, DIRECTORY/ID, together with its path and with who keeps
# it. When that is written, it says so on standard output. A keeper that cannot start says why on standard error, and what kind of failure it is by its exit
# status, which is that of the command line. With `forget yes` it takes away what a keeper has left that has died, and ends;
# `ifKeeper` limits that to the record with this pid, or with `none` to a device without a record. Until the record exists, DIRECTORY/ID.starting has
# the arguments, so that such a device can be found.
#
# Requests wait for the node without a limit. DIRECTORY/ID.state has the word `waiting` while there is no connection, and `failed` when requests fail.
#
# Perl's own functions are all that is used here: each module would make each of these processes larger.
use strict;
use warnings;

my $FAILED = 1;
my $KEPT   = 4;

our %device = @ARGV;
my $record  = decoded("$device{directory}/$device{id}");
my $folder  = __FILE__ =~ s{[^/]+$}{}r;
umask 0077;
be_the_only_one();
if ($device{forget}) {
    my %earlier = recorded();
    my $keeper  = $earlier{keeper} // 'none';
    exit 0 if ($device{ifKeeper} // $keeper) ne $keeper;
    %device = %earlier ? (%earlier, %device) : (%device, recorded("$record.starting"));
    detached() if !$device{driver};
}
# The kernel's NBD client needs a number. It replaces the limit that a caller of version 0.7.0 asks for.
$device{waitSeconds} = 1_000_000_000;
our %given = map { $_ => decoded($device{$_}) } keys %device;

$given{driver} = $device{driver} = has_nbd() ? 'nbd' : 'fuse' if $given{driver} eq 'auto';
require "${folder}server.pl";
require "${folder}sync-agent.pl";
require "$folder$given{driver}.pl";

# A node may close its connection at the moment when something is written to it: then there is another one.
local $SIG{PIPE} = 'IGNORE';
if ($given{forget}) {
    forget();
    detached();
}
become_small_and_steady();
write_values("$record.starting", %device);
keep();

# The kernel's own client. Before Linux 5.14 it does not say whose device is whose.
sub has_nbd {
    system 'modprobe nbd 2>/dev/null' if !-d '/sys/module/nbd';
    open my $release, '<', '/proc/sys/kernel/osrelease' or return 0;
    my ($major, $minor) = <$release> =~ /^(\d+)[.](\d+)/;
    close $release;
    return -d '/sys/module/nbd' && $major * 1000 + $minor >= 5014;
}

sub decoded {
    my ($text) = @_;
    $text =~ s/%([0-9A-F]{2})/chr hex $1/ge;
    return $text;
}

sub give_up {
    my ($status, $reason) = @_;
    print {*STDERR} "$reason\n";
    exit $status;
}

# One byte of a file is locked for each volume. The kernel frees it when the keeper ends, however that is.
sub be_the_only_one {
    my $path = decoded("$device{directory}/locks");
    open our $locks, '+>>', $path or give_up($FAILED, "cannot open $path: $!");
    my ($set_lock, $exclusive) = (6, 1);
    fcntl $locks, $set_lock, pack 's s x4 q q l x4', $exclusive, 0, $device{id}, 1, 0 or give_up($KEPT, "volume $device{id} has a keeper");
    return;
}

sub become_small_and_steady {
    my ($io_flusher, $current, $future, $on_fault) = (57, 1, 2, 4);
    # When the kernel is short of memory it writes to this device, and must not wait for that while it gives memory to this process.
    system_call('prctl', $io_flusher, 1, 0, 0, 0);
    system_call('mlockall', $current | $future | $on_fault);
    # Whoever is ended when memory runs out, it must not be the one that the others wait for. Containers may not say so.
    open my $score, '>', '/proc/self/oom_score_adj' or return;
    print {$score} -1000;
    close $score;
    return;
}

# The numbers of system calls are those of the machine that Perl was made for. What the kernel writes is in the caller's variable.
sub system_call {
    my $name = shift;
    our $numbers //= numbers_of_this_machine();
    return syscall $numbers->{$name}, @_;
}

sub numbers_of_this_machine {
    open my $self, '<:raw', '/proc/self/exe' or give_up($FAILED, "cannot read /proc/self/exe: $!");
    read $self, my $header, 20;
    close $self;
    my %numbers = (
        62  => { mlockall => 151, prctl => 157, mount => 165, umount2 => 166, ppoll => 271 },
        183 => { mlockall => 230, prctl => 167, mount => 40,  umount2 => 39,  ppoll => 73 },
    );
    return $numbers{ unpack 'x18 v', $header } // give_up($FAILED, 'devices need a machine of x86-64 or arm64');
}

# The device can be used, under this path.
sub attached {
    my ($path, %identity) = @_;
    write_values($record, %device, %identity, device => $path, keeper => $$, started => started(), boot => boot_id());
    unlink "$record.starting";
    open STDERR, '>>', "$record.log" or give_up($FAILED, "cannot write $record.log: $!");
    print "ready\n";
    close STDOUT;
    start_sync_agent($path);
    return;
}

sub write_values {
    my ($path, %line) = @_;
    open my $file, '>', "$record.new" or give_up($FAILED, "cannot write $record.new: $!");
    print {$file} map { "$_ $line{$_}\n" } sort keys %line;
    close $file or give_up($FAILED, "cannot write $record.new: $!");
    rename "$record.new", $path or give_up($FAILED, "cannot write $path: $!");
    return;
}

# Without a word, the device has its connection. A failure here must not end the device.
sub show_state {
    my ($state) = @_;
    return unlink "$record.state" if !$state;
    return if shown_state() eq $state;
    open my $file, '>', "$record.state" or return note("cannot write $record.state: $!");
    print {$file} $state;
    close $file;
    return;
}

sub shown_state {
    return read_line("$record.state");
}

sub boot_id {
    return read_line('/proc/sys/kernel/random/boot_id');
}

sub read_line {
    my ($path) = @_;
    open my $file, '<', $path or return '';
    my $line = <$file> // '';
    close $file;
    chomp $line;
    return $line;
}

# What an earlier keeper has noted.
sub recorded {
    my ($path) = @_;
    open my $file, '<', $path // $record or return;
    my @words = map {/^(\S+) (.*)$/} <$file>;
    close $file;
    return @words;
}

# When this process began: its number may come back, and then belongs to another.
sub started {
    open my $file, '<', "/proc/$$/stat" or give_up($FAILED, "cannot read /proc/$$/stat: $!");
    my $stat = <$file>;
    close $file;
    $stat =~ s/.*[)] //s;
    return (split / /, $stat)[19];
}

sub detached {
    my ($server) = @_;
    end_client($server) if $device{driver};
    unlink "$record.starting", "$record.new", "$record.log", "$record.state", $record;
    exit 0;
}

# For the log, which does not grow for ever.
sub note {
    my ($text) = @_;
    truncate STDERR, 0 if -f STDERR && -s _ > 1_000_000;
    my ($second, $minute, $hour, $day, $month, $year) = gmtime;
    printf {*STDERR} "%04d-%02d-%02dT%02d:%02d:%02dZ %s\n", $year + 1900, $month + 1, $day, $hour, $minute, $second, $text;
    return;
}
