# The storage plugin for Proxmox VE 8 and 9. It is experimental; docs/reference/proxmox.md has its rules and limits.
#
# Each method receives its arguments in the order that Proxmox has chosen for it, which varies.
package PVE::Storage::Custom::ArchipelagoPlugin;

use v5.36;

use parent 'PVE::Storage::Plugin';

use List::Util qw(min);
use PVE::Storage::Custom::Archipelago::Classes qw(class_options get_class is_default_class);
use PVE::Storage::Custom::Archipelago::Devices qw(map_device mapped_snapshots unmap_abandoned unmap_device);
use PVE::Storage::Custom::Archipelago::Disks qw(
    clone_disk create_disk free_names move_disk remove_disk unmap_disk update_labels
);
use PVE::Storage::Custom::Archipelago::Growth qw(grow_disk);
use PVE::Storage::Custom::Archipelago::Links qw(link_socket path_of socket_of);
use PVE::Storage::Custom::Archipelago::Node ();
use PVE::Storage::Custom::Archipelago::Prefix qw(claim_prefix release_prefix verify_prefix);
use PVE::Storage::Custom::Archipelago::Removals qw(complete_removals pending_removals remove_or_defer_snapshot);
use PVE::Storage::Custom::Archipelago::Snapshots qw(
    checked_snapname find_snapshot get_named_snapshot get_snapshot remove_snapshot roll_back take_snapshot
);
use PVE::Storage::Custom::Archipelago::Storage qw(parse_disk_name prefix_of);
use Time::Local qw(timegm_modern);

my $NEWEST_API = 17;

# The time for a whole call. Other tasks wait 10 s for the cluster lock, and Proxmox polls its storages in turn.
my %SECONDS = (status => 3, locked => 10, unmap => 15, removal => 45, other => 90);
# A removal leaves its remaining snapshots to a task when less than this is left of its time.
my $HANDOVER_SECONDS = 43;

my %FEATURES = (
    snapshot => { current => 1, snap => 1 },
    clone => { current => 1, base => 1, snap => 1 },
    template => { current => 1 },
    copy => { current => 1, base => 1, snap => 1 },
    rename => { current => 1 },
    sparseinit => { current => 1, base => 1 },
);

# Without this, Proxmox would copy the disks of a migrating guest.
push @PVE::Storage::Plugin::SHARED_STORAGE, 'archipelago';

# Configuration

# Proxmox refuses a higher version than its own, and warns of a lower one at each command.
sub api {
    return min($NEWEST_API, PVE::Storage::APIVER());
}

sub type {
    return 'archipelago';
}

sub plugindata {
    my @advanced = qw(archipelago-devices archipelago-socket archipelago-adopt bwlimit);
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => {},
        # From storage API 17, the web pages build their dialog from these keys and the titles of the properties.
        meta => { 'display-name' => 'Archipelago' },
        'advanced-properties' => { map { $_ => 1 } @advanced },
    };
}

sub properties {
    return {
        'archipelago-prefix' => {
            title => 'Volume Prefix',
            description => 'The start of the names of the volumes. Default: the storage id.',
            type => 'string',
        },
        'archipelago-class' => {
            title => 'Storage Class',
            description => 'The storage class of new disks, from `archipelago class ls`.',
            type => 'string',
            pattern => $PVE::Storage::Custom::Archipelago::Classes::NAME_PATTERN,
            default => $PVE::Storage::Custom::Archipelago::Classes::DEFAULT_CLASS,
        },
        'archipelago-devices' => {
            title => 'Host Devices',
            description => 'Attach the disks of VMs as host devices. Without them, a VM with a machine version below'
                . ' 10.0 loses its disks if the data process of the node crashes.',
            type => 'boolean',
            default => 1,
        },
        'archipelago-socket' => {
            title => 'Admin Socket',
            description => "The admin socket of each host's node. A * matches the node's name.",
            type => 'string',
            pattern => '/[A-Za-z0-9._/*-]+',
            default => $PVE::Storage::Custom::Archipelago::Node::DEFAULT_SOCKETS,
        },
        'archipelago-adopt' => {
            title => 'Adopt Prefix',
            description => 'Take over the prefix and its disks once; with force, even while guests use them.',
            type => 'string',
            enum => ['yes', 'force'],
        },
    };
}

sub options {
    my @optional = qw(
        archipelago-class archipelago-devices archipelago-socket archipelago-adopt nodes disable content bwlimit
    );
    return { 'archipelago-prefix' => { optional => 1, fixed => 1 }, map { $_ => { optional => 1 } } @optional };
}

# Proxmox stores these hashes after the hook. An adoption must not stay there, or a copy of the file would repeat it.
sub on_add_hook {
    my ($class, $storeid, $scfg) = @_;
    my $storage = unverified_storage($storeid, $scfg, 'locked');
    get_class($storage) if !is_default_class($storage);
    claim_prefix($storage, delete $scfg->{'archipelago-adopt'});
    return;
}

sub on_update_hook {
    my ($class, $storeid, $update) = @_;
    my $adoption = delete $update->{'archipelago-adopt'};
    return if !defined $adoption && !defined $update->{'archipelago-class'};
    my $scfg = { PVE::Storage::config()->{ids}{$storeid}->%*, %$update };
    my $storage = unverified_storage($storeid, $scfg, 'locked');
    get_class($storage) if defined $update->{'archipelago-class'} && !is_default_class($storage);
    claim_prefix($storage, $adoption) if defined $adoption;
    return;
}

# The storage of a cluster that is gone must remain removable.
sub on_delete_hook {
    my ($class, $storeid, $scfg) = @_;
    eval { release_prefix(unverified_storage($storeid, $scfg, 'locked')); 1 } or warn "the prefix keeps its owner: $@";
    return;
}

# The storage

sub activate_storage {
    my ($class, $storeid, $scfg) = @_;
    link_socket($storeid, verify_prefix(unverified_storage($storeid, $scfg, 'locked')));
    return 1;
}

# Every host calls this each ten seconds.
sub status {
    my ($class, $storeid, $scfg) = @_;
    my $store = eval {
        my $storage = storage($storeid, $scfg, 'status');
        my $node = $storage->node;
        my $cluster = $node->request('GET /v1/cluster');
        $node->fail('its cluster has no quorum') if !$cluster->{quorum};
        $node->fail('its store is unresponsive') if $cluster->{store}{silent};
        my $space = is_default_class($storage) ? $cluster->{store} : get_class($storage);
        $node->fail('the capacity of its store is unknown') if $space->{unknown} || !defined $space->{availableBytes};
        $space;
    };
    if (!$store) {
        warn $@;
        return (0, 0, 0, 0);
    }
    eval { clean_up($storeid, $scfg); 1 } or warn $@;
    return ($store->{usedBytes} + $store->{availableBytes}, $store->@{qw(availableBytes usedBytes)}, 1);
}

sub get_identity {
    my ($class, $scfg, $storeid) = @_;
    return verify_prefix(unverified_storage($storeid, $scfg, 'status'))->{clusterId};
}

# Proxmox calls this under its lock before it removes the disk of a template.
sub list_images {
    my ($class, $storeid, $scfg, $vmid, $vollist) = @_;
    my %is_wanted = map { $_ => 1 } ($vollist // [])->@*;
    my @disks = storage($storeid, $scfg, 'locked')->disks($vollist ? undef : $vmid, qw(size createdAt));
    my @images = map {
        +{
            volid => "$storeid:$_->{disk}",
            vmid => $_->{vmid},
            format => 'raw',
            size => $_->{size},
            ctime => epoch_seconds($_->{createdAt}),
        }
    } @disks;
    return [grep { !$vollist || $is_wanted{ $_->{volid} } } @images];
}

# Names and paths

# A clone does not name its template, which therefore stays removable.
sub parse_volname {
    my ($class, $volname) = @_;
    my ($name, $vmid, $is_base) = parse_disk_name($volname)
        or die "'$volname' is no disk name: it must be vm-ID-SUFFIX or base-ID-SUFFIX, of A-Z a-z 0-9 . _ + = -\n";
    return ('images', $name, $vmid, undef, undef, $is_base || undef, 'raw');
}

sub path {
    my ($class, $scfg, $volname, $storeid, $snapname) = @_;
    my $name = name_of($volname, $snapname);
    my $path =
        uses_devices($scfg)
        ? path_of($storeid, $name)
        : 'nbd:unix:' . socket_of($storeid) . ':exportname=' . prefix_of($storeid, $scfg) . ".$name";
    return wantarray ? ($path, ($class->parse_volname($volname))[2], 'images') : $path;
}

sub qemu_blockdev_options {
    my ($class, $scfg, $storeid, $volname, $machine_version, $options) = @_;
    my $snapname = $options->{'snapshot-name'};
    return { driver => 'host_device', filename => path_of($storeid, name_of($volname, $snapname)) }
        if uses_devices($scfg);
    my $volume = volume_of(storage($storeid, $scfg, 'other'), $volname, $snapname);
    my ($export) = $volume->{guestExport} =~ m{\A([\w/:]+)\z};
    my ($delay) = $volume->{reconnectSeconds} =~ /\A([0-9]+)\z/;
    my $server = { type => 'unix', path => socket_of($storeid) };
    return { driver => 'nbd', server => $server, export => $export, 'reconnect-delay' => int $delay };
}

sub volume_has_feature {
    my ($class, $scfg, $feature, $storeid, $volname, $snapname, $running) = @_;
    my $state = $snapname ? 'snap' : ($class->parse_volname($volname))[5] ? 'base' : 'current';
    # Proxmox would clone one disk after the other while the guest writes to them.
    return 0 if $feature eq 'clone' && $state eq 'current' && $running;
    return $FEATURES{$feature} && $FEATURES{$feature}{$state} ? 1 : 0;
}

sub volume_size_info {
    my ($class, $scfg, $storeid, $volname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    my @fields = wantarray ? qw(size allocatedBytes createdAt) : 'size';
    my $disk = $storage->fields_of(volume_of($storage, $volname), @fields);
    return $disk->{size} if !wantarray;
    # The count is of whole blocks. If it is unknown, the size is its upper bound.
    my $used = min($disk->{size}, $disk->{allocatedBytes} // $disk->{size});
    return ($disk->{size}, 'raw', $used, undef, epoch_seconds($disk->{createdAt}));
}

# Disks

sub alloc_image {
    my ($class, $storeid, $scfg, $vmid, $format, $name, $size_kib) = @_;
    die "storage '$storeid' supports only the format raw, not $format\n" if $format ne 'raw';
    die "the name '$name' must start with vm-$vmid-\n" if $name && name_of($name) !~ /\Avm-\Q$vmid\E-/;
    return create_disk(storage($storeid, $scfg, 'locked'), $vmid, $name ? name_of($name) : undef, $size_kib * 1024);
}

sub clone_image {
    my ($class, $scfg, $storeid, $volname, $vmid, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'locked');
    return clone_disk($storage, volume_of($storage, $volname), $snapname, $vmid);
}

sub create_base {
    my ($class, $storeid, $scfg, $volname) = @_;
    die "disk '$volname' already belongs to a template\n" if ($class->parse_volname($volname))[5];
    my $storage = storage($storeid, $scfg, 'locked');
    unmap_disk($storage, name_of($volname));
    return move_disk($storage, name_of($volname), undef, name_of($volname) =~ s/\Avm-/base-/r);
}

sub rename_volume {
    my ($class, $scfg, $storeid, $volname, $vmid, $new_volname) = @_;
    my $storage = storage($storeid, $scfg, 'locked');
    unmap_disk($storage, name_of($volname));
    return "$storeid:" . move_disk($storage, name_of($volname), $vmid, $new_volname ? name_of($new_volname) : undef);
}

# Proxmox runs a returned function as a task, after it has released its lock.
sub free_image {
    my ($class, $storeid, $scfg, $volname) = @_;
    my $storage = storage($storeid, $scfg, 'removal');
    my $name = name_of($volname);
    my @snapshots = remove_disk($storage, $name);
    my @remaining = grep {
        $storage->node->seconds_left < $HANDOVER_SECONDS
            || !eval { remove_snapshot($storage->within($SECONDS{locked}), $_); 1 }
    } @snapshots;
    return if !@remaining;
    return sub {
        my @failures = map {
            eval { remove_or_defer_snapshot(storage($storeid, $scfg, 'other'), $name, $_); 1 } ? () : $@
        } @remaining;
        die "disk '$volname' was removed, but some of its snapshots remain:\n", @failures if @failures;
    };
}

sub volume_resize {
    my ($class, $scfg, $storeid, $volname, $size, $running, $snapname) = @_;
    die "the snapshot '$snapname' of disk '$volname' cannot be resized\n" if $snapname;
    my $storage = storage($storeid, $scfg, 'other');
    grow_disk($storage, volume_of($storage, $volname), $size, $running);
    return 1;
}

# Snapshots

sub volume_snapshot {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    take_snapshot($storage, volume_of($storage, $volname), $snapname);
    return;
}

# Proxmox mounts the snapshot of a container without a replay of its journal.
sub volume_snapshot_needs_fsfreeze {
    return 1;
}

# Proxmox calls this for each disk before it stops the guest, and before it rolls back the first disk.
sub volume_rollback_is_possible {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    my $volume = volume_of($storage, $volname);
    get_snapshot($storage, $volume, $snapname);
    die "disk '$volname' is protected; run `archipelago volume unprotect id:$volume->{id}` first\n"
        if $storage->fields_of($volume, 'protected')->{protected};
    $storage->refuse_other_hosts($volume);
    return 1;
}

sub volume_snapshot_rollback {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    # Proxmox has stopped the guest, but has left its disks active.
    unmap_device($storage, name_of($volname));
    roll_back($storage, volume_of($storage, $volname), $snapname);
    return;
}

sub volume_snapshot_delete {
    my ($class, $scfg, $storeid, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    unmap_device($storage, name_of($volname, $snapname));
    my $volume = $storage->find(name_of($volname)) // return;
    remove_snapshot($storage, find_snapshot($storage, $volume, $snapname) // return);
    return;
}

# Activation

sub activate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    my $volume = volume_of($storage, $volname, $snapname);
    update_labels($storage, $volume) if !$snapname;
    map_device($storage, $volume) if uses_devices($scfg);
    return 1;
}

sub deactivate_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    $class->unmap_volume($storeid, $scfg, $volname, $snapname);
    return 1 if $snapname;
    my $storage = unverified_storage($storeid, $scfg, 'other');
    # Proxmox leaves the snapshot of a clone active, and a device on this host would prevent its removal on another.
    for my $name (mapped_snapshots($storage, name_of($volname))) {
        eval { unmap_device($storage, $name); 1 } or warn "$name stays mapped: $@";
    }
    return 1;
}

sub map_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $storage = storage($storeid, $scfg, 'other');
    return map_device($storage, volume_of($storage, $volname, $snapname));
}

# A guest must be able to stop while the node is down, or after another Proxmox cluster has adopted the prefix.
sub unmap_volume {
    my ($class, $storeid, $scfg, $volname, $snapname) = @_;
    my $name = name_of($volname, $snapname);
    # Proxmox copies a disk without a sync, so no other call reports a failed write-back.
    die "disk '$name' was unmapped, but some writes to its device have failed\n"
        if unmap_device(unverified_storage($storeid, $scfg, 'other'), $name);
    return 1;
}

# Streams to and from other storages and clusters

sub volume_export_formats {
    my ($class, @arguments) = @_;
    return $class->volume_import_formats(@arguments);
}

sub volume_import_formats {
    my ($class, $scfg, $storeid, $volname, $snapname, $base_snapname, $with_snapshots) = @_;
    return $with_snapshots || defined $base_snapname ? () : ('raw+size');
}

sub volume_export {
    my ($class, $scfg, $storeid, $stream, $volname, $format, $snapname, $base_snapname, $with_snapshots) = @_;
    refuse_other_stream($format, $base_snapname, $with_snapshots);
    my $storage = storage($storeid, $scfg, 'other');
    my $volume = volume_of($storage, $volname, $snapname);
    PVE::Storage::Plugin::write_common_header($stream, $storage->fields_of($volume, 'size')->{size});
    my @export = ('volume', 'export', "id:$volume->{id}", '-');
    $storage->node->run(\@export, output => '>&' . fileno($stream), timeout => undef);
    return;
}

# The disk appears only when it is complete.
sub volume_import {
    my ($class, $scfg, $storeid, $stream, $volname, $format, undef, $base_snapname, $with_snapshots, $may_rename) = @_;
    refuse_other_stream($format, $base_snapname, $with_snapshots);
    my $storage = storage($storeid, $scfg, 'other');
    my (undef, $name, $vmid) = $class->parse_volname($volname);
    if ($storage->find($name)) {
        die "disk '$name' already exists in storage '$storeid'\n" if !$may_rename;
        ($name) = free_names($storage, $vmid);
    }
    my ($size) = PVE::Storage::Plugin::read_common_header($stream) =~ /\A([0-9]+)\z/;
    my $labels = $storage->labels_of($name);
    my @import = ('volume', 'import', '-', $storage->volume_name($name), '--format', 'raw', '--source-size', $size);
    push @import, class_options($storage), map { ('--label', "$_=$labels->{$_}") } sort keys %$labels;
    $storage->node->run(\@import, input => '<&' . fileno($stream), timeout => undef);
    return "$storeid:$name";
}

# Helpers

# Every method that reads or changes a disk starts here, because Proxmox does not always activate the storage first.
sub storage {
    my @arguments = @_;
    my $storage = unverified_storage(@arguments);
    verify_prefix($storage);
    return $storage;
}

sub unverified_storage {
    my ($storeid, $scfg, $kind_of_call) = @_;
    return PVE::Storage::Custom::Archipelago::Storage->new($storeid, $scfg, $SECONDS{$kind_of_call});
}

# Returns the validated and untainted NAME or NAME@SNAP.
sub name_of {
    my ($volname, $snapname) = @_;
    my $name = (__PACKAGE__->parse_volname($volname))[1];
    return $snapname ? "$name\@" . checked_snapname($snapname) : $name;
}

sub volume_of {
    my ($storage, $volname, $snapname) = @_;
    my $volume = $storage->get(name_of($volname));
    return $snapname ? get_named_snapshot($storage, $volume, checked_snapname($snapname)) : $volume;
}

# Only a host device reconnects under every version of Proxmox, and `path` cannot depend on the guest's machine version.
sub uses_devices {
    my ($scfg) = @_;
    return $scfg->{'archipelago-devices'} // 1;
}

# The caller has verified the prefix. Each step has its own time, so that a slow unmap delays no removal.
sub clean_up {
    my ($storeid, $scfg) = @_;
    my @pending = pending_removals(unverified_storage($storeid, $scfg, 'status'));
    unmap_abandoned(unverified_storage($storeid, $scfg, 'unmap'), @pending);
    complete_removals(unverified_storage($storeid, $scfg, 'status'), @pending);
    return;
}

sub refuse_other_stream {
    my ($format, $base_snapname, $with_snapshots) = @_;
    die "Archipelago transfers disks only in the format raw+size, not $format\n" if $format ne 'raw+size';
    die "Archipelago transfers a disk only whole, and without its snapshots\n"
        if $with_snapshots || defined $base_snapname;
    return;
}

sub epoch_seconds {
    my ($timestamp) = @_;
    my ($year, $month, $day, $hour, $minute, $second) = $timestamp =~ /([0-9]+)/g;
    return timegm_modern($second, $minute, $hour, $day, $month - 1, $year);
}

1;
