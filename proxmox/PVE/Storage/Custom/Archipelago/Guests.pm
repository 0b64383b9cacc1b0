# The guests of Proxmox, and the disks that they use.
package PVE::Storage::Custom::Archipelago::Guests;

use v5.36;

use Cwd qw(realpath);
use Exporter qw(import);
use File::Basename qw(basename);
use File::Glob qw(bsd_glob);
use List::Util qw(any);
use PVE::Cluster ();
use PVE::INotify ();
use PVE::Storage::Custom::Archipelago::Links qw(path_of);
use PVE::Storage::Custom::Archipelago::Storage qw(parse_disk_name);

our @EXPORT_OK = qw(
    command_line_of command_lines has_export is_destroying_guest may_serve_guest mentions monitor vmid_in
);

# The query runs under the cluster lock.
my $QUERY_SECONDS = 3;

# Returns true if a guest on this host uses the disk, or if a guest on another host, whose processes are unknown, owns
# or lists it. Proxmox destroys a guest only on its own host, and only when it has stopped.
sub may_serve_guest {
    my ($storage, $volume) = @_;
    my $owner = (parse_disk_name($volume->{disk}))[1];
    my $guests = PVE::Cluster::get_vmlist()->{ids} // {};
    for my $vmid (grep { $guests->{$_}{node} ne PVE::INotify::nodename() } keys %$guests) {
        return 1 if $vmid == $owner || mentions(config_of($vmid, $guests->{$vmid}), "$storage->{id}:$volume->{disk}");
    }

    my $path = path_of($storage->{id}, $volume->{disk});
    return 1 if is_mounted($path);
    my @exports = ($storage->volume_name($volume->{disk}), $volume->{guestExport});
    for my $command_line (command_lines()) {
        return 1 if $command_line =~ /\A[^\0]*swtpm\0/ && mentions($command_line, $path);
        my $vmid = vmid_in($command_line) // next;
        next if $vmid != $owner && !any { mentions($command_line, $_) } $path, @exports;
        # The command line is outdated after a hotplug.
        my $nodes = eval { monitor($vmid, 'query-named-block-nodes', timeout => $QUERY_SECONDS) } // return 1;
        for my $node (@$nodes) {
            return 1 if mentions($node->{file}, $path) || any { has_export($node, $_) } @exports;
        }
    }
    return 0;
}

# Returns true in a task that frees its guest's id even if a removal fails. Only the title of its process shows that.
sub is_destroying_guest {
    return scalar($0 =~ /\Atask UPID:(?:[^:]*:){4}(?:qm|vz)destroy:/);
}

# Returns the text of a guest's configuration. It is empty if the guest has just left that host.
sub config_of {
    my ($vmid, $guest) = @_;
    my $directory = ($guest->{type} // '') eq 'lxc' ? 'lxc' : 'qemu-server';
    return PVE::Cluster::get_config("nodes/$guest->{node}/$directory/$vmid.conf") // '';
}

# Linux lists the device of each mounted file system there, also of one in the namespace of a container.
sub is_mounted {
    my ($path) = @_;
    return 0 if !-b $path;
    my @entries = bsd_glob('/sys/fs/*/' . basename(realpath($path)));
    return scalar @entries;
}

# QEMU describes a block node by a URI, or else in JSON.
sub has_export {
    my ($node, $export) = @_;
    return scalar($node->{file} =~ m{(?:///|")\Q$export\E[?"]});
}

# Returns true if the text has this path or name, and not merely a longer one.
sub mentions {
    my ($text, $name) = @_;
    return scalar($text =~ /\Q$name\E(?![\w.+=\@-])/);
}

# Returns the id of the VM that has this command line, or undef for another program.
sub vmid_in {
    my ($command_line) = @_;
    my ($vmid) = $command_line =~ m{\0-pidfile\0[^\0]*/qemu-server/([0-9]+)\.pid\0};
    return $vmid;
}

sub command_lines {
    opendir my $processes, '/proc' or die "cannot read /proc: $!\n";
    return map { command_line_of($_) } grep { /\A[0-9]+\z/ } readdir $processes;
}

# Returns the arguments of a process, each ended by a null byte. A process that has exited has none.
sub command_line_of {
    my ($pid) = @_;
    open my $file, '<', "/proc/$pid/cmdline" or return -e "/proc/$pid" ? die "cannot read /proc: $!\n" : '';
    my $command_line = join '', <$file>;
    close $file;
    return $command_line;
}

sub monitor {
    my ($vmid, $command, %arguments) = @_;
    # That module loads the storage library, and so this plugin.
    require PVE::QemuServer::Monitor;
    return PVE::QemuServer::Monitor::mon_cmd($vmid, $command, timeout => 60, %arguments);
}

1;
