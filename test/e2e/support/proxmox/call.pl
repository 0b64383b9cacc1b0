#!/usr/bin/perl -T
# Calls one method of the plugin, and prints its result or error as JSON. The only argument is a request in JSON.
#
# Every string of the request is tainted, which is stricter than Proxmox. The argument {"read": PATH} or {"write": PATH}
# becomes a stream. A function that the method returns runs afterwards, as Proxmox's task would.
use v5.36;

use JSON::PP ();

my $json = JSON::PP->new->canonical;
my $request = $json->decode($ARGV[0]);
my ($directory, $cluster_directory, $search_path) = map { /(.*)/ } $request->@{qw(directory clusterDirectory path)};
local @ENV{qw(PATH ARCHIPELAGO_MAPPED)} = ($search_path, "$directory/mapped");
local $ENV{PVE_MIGRATED_FROM} = $request->{migratedFrom} // '';
local $0 = $request->{title} // $0;
delete local @ENV{qw(IFS CDPATH ENV BASH_ENV)};

sub PVE::Storage::APIVER { return $request->{api} }
sub PVE::Storage::config { return { ids => $request->{storages} } }

require PVE::QemuServer::Monitor;
require PVE::Storage::Custom::ArchipelagoPlugin;
{
    no warnings 'once';    ## no critic (ProhibitNoWarnings)
    $PVE::Cluster::GUESTS = $request->{guests};
    $PVE::QemuServer::Monitor::DIRECTORY = "$directory/qemu-server";
    $PVE::Storage::Custom::Archipelago::Links::DIRECTORY = "$directory/links";
    $PVE::Storage::Custom::Archipelago::Prefix::CLUSTER_ID_FILE = "$cluster_directory/archipelago-id";
}

sub argument_of {
    my ($value) = @_;
    return $value ? 1 : 0 if JSON::PP::is_bool($value);
    return $value . substr $ARGV[0], 0, 0 if defined $value && !ref $value;
    my ($path) = ref $value eq 'HASH' ? ($value->{read} // $value->{write} // '') =~ /(.+)/ : () or return $value;
    open my $stream, $value->{read} ? '<' : '>', $path or die "cannot open $path: $!\n";
    return $stream;
}

my ($method, @arguments) = ($request->{method} =~ /(\w+)/, map { argument_of($_) } $request->{arguments}->@*);
my $plugin = 'PVE::Storage::Custom::ArchipelagoPlugin';
my $response = eval {
    my $value = $request->{wantsList} ? [$plugin->$method(@arguments)] : $plugin->$method(@arguments);
    my $has_task = ref $value eq 'CODE';
    $value->('UPID') if $has_task;
    +{ value => $has_task ? 'task' : $value, arguments => [map { ref eq 'HASH' ? $_ : undef } @arguments] };
} // { error => $@ };
print $json->encode($response);
