# The volumes of one Proxmox storage.
#
# Terms: a disk has a name in Proxmox, such as vm-100-disk-0. Its volume is PREFIX.NAME. A prefix has no dot, so no
# volume belongs to two prefixes.
#
# Invariant: the name alone decides which volume is a disk, so that a rename is atomic, and an imported or restored
# volume needs nothing else. Labels only serve schedules. Each change addresses the id that a lookup has returned, so a
# late request cannot reach the next disk with that name.
package PVE::Storage::Custom::Archipelago::Storage;

use v5.36;

use Exporter qw(import);
use List::Util qw(uniq);
use PVE::Storage::Custom::Archipelago::Node qw(escape);

our @EXPORT_OK = qw(is_temporary_disk parse_disk_name prefix_of untainted_id);

my $PAGE_VOLUMES = 250;
my $DISK_NAME = qr/(vm|base)-([1-9][0-9]*)-[A-Za-z0-9._+=-]{1,128}/;

sub new {
    my ($class, $storeid, $scfg, $timeout_seconds) = @_;
    my $prefix = prefix_of($storeid, $scfg);
    my ($subject, $sockets) = ("storage '$storeid'", $scfg->{'archipelago-socket'});
    my $node = PVE::Storage::Custom::Archipelago::Node->new($subject, $sockets, $timeout_seconds);
    return bless { id => $storeid, prefix => $prefix, class => $scfg->{'archipelago-class'}, node => $node }, $class;
}

# Returns this storage with a deadline that is at most this far away.
sub within {
    my ($self, $seconds) = @_;
    return bless { %$self, node => $self->{node}->within($seconds) }, ref $self;
}

sub prefix_of {
    my ($storeid, $scfg) = @_;
    my $prefix = $scfg->{'archipelago-prefix'} // $storeid;
    return ($prefix =~ /\A([A-Za-z0-9][A-Za-z0-9_-]{0,39})\z/)[0]
        // die "'$prefix' is no valid prefix; set archipelago-prefix to at most 40 of A-Z a-z 0-9 _ -\n";
}

# Returns the untainted name, the guest's id, and whether the disk is a template's. Returns nothing for another name.
sub parse_disk_name {
    my ($text) = @_;
    my ($name, $kind, $vmid) = $text =~ /\A($DISK_NAME)\z/ or return;
    return ($name, $vmid, $kind eq 'base');
}

# Proxmox creates these disks again whenever it needs them, or drops them with their snapshot or backup.
sub is_temporary_disk {
    my ($name) = @_;
    return scalar($name =~ /\Avm-[0-9]+-(?:cloudinit|fleece-[0-9]+|state-.+)\z/);
}

sub node {
    my ($self) = @_;
    return $self->{node};
}

sub volume_name {
    my ($self, $name) = @_;
    return "$self->{prefix}.$name";
}

# The labels by which a schedule selects the disks of a storage, and groups those of a guest.
sub labels_of {
    my ($self, $name) = @_;
    return {} if is_temporary_disk($name);
    return { 'proxmox/prefix' => $self->{prefix}, 'proxmox/vmid' => (parse_disk_name($name))[1] };
}

# Returns the id, labels and exports of a volume or snapshot, or undef. No other node takes part in this request.
sub find {
    my ($self, $name, %options) = @_;
    my $escaped = escape($self->volume_name($name));
    my $volume = $self->{node}->request("GET /v1/volumes/$escaped/uri", tolerate => ['not-found'], %options);
    return $volume && { %$volume, id => untainted_id($volume), disk => $name };
}

sub get {
    my ($self, $name) = @_;
    return $self->find($name) // die "storage '$self->{id}' has no disk '$name'\n";
}

# Returns these fields of a volume. Only `clients` and `allocatedBytes` may have to wait for other nodes.
sub fields_of {
    my ($self, $volume, @fields) = @_;
    return $self->find_fields($volume, \@fields)
        // die "disk '$volume->{disk}' of storage '$self->{id}' was just removed\n";
}

# Like `fields_of`, but returns undef if the volume is gone. The options are those of a request.
sub find_fields {
    my ($self, $volume, $fields, %options) = @_;
    my @query = (ids => $volume->{id}, fields => join ',', @$fields);
    return ($self->{node}->request('GET /v1/volumes', query => \@query, %options) // [])->[0];
}

# Sends a command to a volume. The options are those of a request.
sub change {
    my ($self, $volume, $command, $body, %options) = @_;
    return $self->{node}->request("POST /v1/volumes/id:$volume->{id}/$command", body => $body, %options);
}

# Moves a volume or snapshot to the trash, unless it is temporary. The options are those of a request.
sub remove {
    my ($self, $volume, $is_temporary, %options) = @_;
    my @query = (ifExists => 'true', $is_temporary ? (permanent => 'true') : ());
    my $explain = { 'in-use' => sub { $self->refuse_other_hosts($volume) } };
    $self->{node}->request("DELETE /v1/volumes/id:$volume->{id}", query => \@query, explain => $explain, %options);
    return;
}

# Dies if a volume or snapshot has or may have a client on another host, which no call on this host can end.
sub refuse_other_hosts {
    my ($self, $volume) = @_;
    my $info = $self->{node}->request("GET /v1/volumes/id:$volume->{id}");
    die "'$info->{name}' may be in use at the unreachable node $info->{unresponsiveNodes}[0]. If no guest can be using "
        . "it there, stop the guest here, run `archipelago volume disconnect $info->{name}`, and try again\n"
        if $info->{unresponsiveNodes};
    my $own_node = $self->{node}->request('GET /v1/node')->{name};
    my ($client) = grep { $_->{node} ne $own_node } $info->{attached}->@* or return;
    die "'$info->{name}' is in use at the node $client->{node}, on the host $client->{host}. Stop the guest that "
        . "uses it there. If only its device has remained, try again in a minute: that host then unmaps it\n";
}

# Returns the disks of a guest, or all if `$vmid` is undefined. Each has `disk`, `vmid` and these fields.
sub disks {
    my ($self, $vmid, @fields) = @_;
    my @disks;
    for my $start (defined $vmid ? ("base-$vmid-", "vm-$vmid-") : ('')) {
        for my $volume ($self->starting_with($start, [kind => 'volume'], @fields)) {
            my ($name, $owner) = parse_disk_name(substr $volume->{name}, length $self->volume_name('')) or next;
            push @disks, { %$volume, disk => $name, vmid => $owner };
        }
    }
    return @disks;
}

# Returns what matches the filter, and has a name that continues PREFIX.START. A failed page fails the whole list.
sub starting_with {
    my ($self, $start, $filter, @fields) = @_;
    my $first = $self->volume_name($start);
    my @query = (@$filter, limit => $PAGE_VOLUMES, fields => join ',', uniq 'name', 'id', @fields);
    my ($after, @volumes) = ($first);
    while (my @page = $self->{node}->request('GET /v1/volumes', query => [@query, after => $after])->@*) {
        my @matches = grep { index($_->{name}, $first) == 0 } @page;
        push @volumes, map { +{ %$_, id => untainted_id($_) } } @matches;
        last if @matches < @page;
        $after = $page[-1]{name};
    }
    return @volumes;
}

sub untainted_id {
    my ($volume) = @_;
    return ($volume->{id} =~ /\A([0-9]+)\z/)[0] // die "the Archipelago node sent an invalid volume id\n";
}

1;
