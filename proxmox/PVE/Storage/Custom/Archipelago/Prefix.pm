# The ownership of a prefix.
#
# Terms: the owner is one storage of one Proxmox cluster, as CLUSTER/STORAGE. CLUSTER is a random id in the cluster
# file system. It is not in storage.cfg, because operators copy that file. The marker is the volume PREFIX.owner, whose
# label names the owner. Volume names are unique, so one of two simultaneous claims fails.
#
# Invariant: a storage uses a prefix only while the marker names it. Proxmox removes every disk that has the id of a
# destroyed guest, so two owners would delete each other's disks. A missing marker is refused too: the node may belong
# to another cluster, or to a reinstalled one, and its list of disks would look empty.
package PVE::Storage::Custom::Archipelago::Prefix;

use v5.36;

use Exporter qw(import);
use Fcntl qw(O_CREAT O_EXCL O_WRONLY);
use PVE::Storage::Custom::Archipelago::Removals qw(pending_removals);
use Sys::Hostname qw(hostname);

our @EXPORT_OK = qw(claim_prefix release_prefix verify_prefix);

our $CLUSTER_ID_FILE = '/etc/pve/archipelago-id';

my $MARKER = 'owner';
my $MARKER_BYTES = 512;
# The lookup is the first request of each call, so this is how soon a storage that is down is refused.
my $LOOKUP_SECONDS = 5;

# Dies unless the storage owns its prefix. Returns the marker.
sub verify_prefix {
    my ($storage) = @_;
    my $marker = find_marker($storage) // refuse($storage, 'has no owner in the cluster of this node');
    refuse($storage, describe_owner($marker)) if !is_owner($storage, $marker);
    return $marker;
}

# Takes an unused prefix. With `$adoption`, which is `yes` or `force`, it also takes a used one.
sub claim_prefix {
    my ($storage, $adoption) = @_;
    my $owner = (read_cluster_id() // create_cluster_id()) . "/$storage->{id}";
    my $labels = { 'proxmox/owner' => $owner, 'proxmox/claimed-at' => hostname() };
    my $marker = find_marker($storage);
    if (!$marker || !is_owner($storage, $marker)) {
        refuse($storage, describe_owner($marker)) if $marker && !$adoption;
        refuse($storage, 'has disks, but no owner') if !$adoption && $storage->disks(undef);
        refuse_clients($storage) if ($adoption // '') eq 'yes';
        my $request = { name => $storage->volume_name($MARKER), size => $MARKER_BYTES, labels => $labels };
        if ($marker) {
            $storage->change($marker, 'labels', $labels);
        } else {
            $storage->node->request('POST /v1/volumes', body => $request, tolerate => ['exists']);
        }
    }
    $storage->change(verify_prefix($storage), 'protect', undef);
    return;
}

# Frees the prefix, unless it has disks, pending removals or another owner.
sub release_prefix {
    my ($storage) = @_;
    my $marker = find_marker($storage);
    return if !$marker || !is_owner($storage, $marker) || $storage->disks(undef);
    if (my @names = map { "'$_->{name}'" } pending_removals($storage)) {
        die "its removals are pending. Add the storage again, or run `archipelago volume rm` for @names\n";
    }
    $storage->change($marker, 'unprotect', undef);
    $storage->remove($marker, 1);
    return;
}

sub find_marker {
    my ($storage) = @_;
    my $check = sub { refuse_lost_quorum($storage->node) };
    return $storage->within($LOOKUP_SECONDS)->find($MARKER, explain => { timeout => $check, unavailable => $check });
}

sub refuse_lost_quorum {
    my ($node) = @_;
    my $cluster = $node->within(1)->request('GET /v1/cluster', tolerate => ['timeout']);
    $node->fail('its cluster has no quorum', 'see `archipelago health`') if $cluster && !$cluster->{quorum};
    return;
}

sub is_owner {
    my ($storage, $marker) = @_;
    my $cluster = read_cluster_id();
    return defined $cluster && ($marker->{labels}{'proxmox/owner'} // '') eq "$cluster/$storage->{id}";
}

sub describe_owner {
    my ($marker) = @_;
    my ($owner, $host) = $marker->{labels}->@{ 'proxmox/owner', 'proxmox/claimed-at' };
    my ($cluster, $storeid) = ($owner // '') =~ m{\A(\w+)/(.+)\z} or return 'has no owner';
    return "belongs to the storage '$storeid' of this Proxmox cluster" if $cluster eq (read_cluster_id() // '');
    return "belongs to the storage '$storeid' of another Proxmox cluster" . ($host ? ", that of the host $host" : '');
}

sub refuse {
    my ($storage, $cause) = @_;
    die "the prefix '$storage->{prefix}' of storage '$storage->{id}' $cause. Add the storage with another "
        . "--archipelago-prefix, or take over this one with `pvesm add` or `pvesm set` and --archipelago-adopt yes\n";
}

# A guest of the previous owner would keep writing to its disk while the new owner starts that guest again.
sub refuse_clients {
    my ($storage) = @_;
    my @used = grep { $_->{clients} || $_->{unresponsiveNodes} } $storage->disks(undef, qw(clients unresponsiveNodes));
    return if !@used;
    my $others = @used > 1 ? ' and ' . (@used - 1) . ' more' : '';
    die "cannot adopt the prefix '$storage->{prefix}': guests may be using the disk $used[0]{disk}$others. Stop them "
        . "first, or pass --archipelago-adopt force if they run in this Proxmox cluster\n";
}

# Returns undef if this Proxmox cluster has never claimed a prefix.
sub read_cluster_id {
    open my $file, '<', $CLUSTER_ID_FILE or return $!{ENOENT} ? undef : die "cannot read $CLUSTER_ID_FILE: $!\n";
    my $line = <$file> // '';
    close $file;
    return ($line =~ /\A([0-9a-f]{32})\s*\z/)[0]
        // die "$CLUSTER_ID_FILE is damaged; restore it, or remove it and adopt the prefix of each storage\n";
}

# Proxmox has locked its storage configuration on all hosts, so no other call creates the file now.
sub create_cluster_id {
    open my $random, '<:raw', '/dev/urandom' or die "cannot open /dev/urandom: $!\n";
    sysread($random, my $bytes, 16) == 16 or die "cannot read /dev/urandom: $!\n";
    close $random;
    sysopen my $file, $CLUSTER_ID_FILE, O_WRONLY | O_CREAT | O_EXCL or die "cannot create $CLUSTER_ID_FILE: $!\n";
    print {$file} unpack('H*', $bytes), "\n";
    close $file or die "cannot write $CLUSTER_ID_FILE: $!\n";
    return read_cluster_id();
}

1;
