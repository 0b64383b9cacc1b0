# The client of this host's node: its admin API, and the `archipelago` command.
#
# A client serves one call of Proxmox, and all its requests share one deadline. It uses no alarm for that, because the
# cluster lock of Proxmox does. Errors are plain strings, which Proxmox shows as they are.
package PVE::Storage::Custom::Archipelago::Node;

use v5.36;

use Exporter qw(import);
use File::Basename qw(dirname);
use File::Glob qw(bsd_glob GLOB_ALPHASORT);
use IO::Select;
use IO::Socket::UNIX;
use JSON ();
use List::Util qw(any max pairmap);
use POSIX qw(ceil);
use PVE::Tools ();
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

our @EXPORT_OK = qw(escape);

our $DEFAULT_SOCKETS = '/srv/archipelago-data/*/admin.sock';

my $JSON = JSON->new->utf8->canonical->allow_nonref;
my $POLL_SECONDS = 0.1;

# Errors start with `$subject`, because Proxmox mixes those of all its storages.
sub new {
    my ($class, $subject, $socket_pattern, $timeout_seconds) = @_;
    my %node = (subject => $subject, find_socket($socket_pattern // $DEFAULT_SOCKETS));
    return bless { %node, timeout_seconds => $timeout_seconds, deadline => now() + $timeout_seconds }, $class;
}

# Returns a client whose deadline is at most this far away.
sub within {
    my ($self, $seconds) = @_;
    return $self if $self->seconds_left <= $seconds;
    return bless { %$self, timeout_seconds => $seconds, deadline => now() + $seconds }, ref $self;
}

sub seconds_left {
    my ($self) = @_;
    return max(0, $self->{deadline} - now());
}

# Waits before another attempt. Returns false if no time is left for one.
sub pause {
    my ($self) = @_;
    return 0 if $self->seconds_left <= $POLL_SECONDS;
    Time::HiRes::sleep($POLL_SECONDS);
    return 1;
}

# Returns the response to a route such as `GET /v1/volumes`. The options are:
#   query        a list of keys and values
#   retry_query  the query with which the request can be repeated after the failure of another node
#   body         the JSON body
#   tolerate     the error codes for which the result is undef, and not an exception
#   explain      functions by error code, which may die with a better message
sub request {
    my ($self, $route, %options) = @_;
    my ($error, $result) = $self->attempt($route, $options{query}, $options{body});
    while ($error && $options{retry_query} && $error->{code} =~ /\A(?:timeout|unavailable)\z/ && $self->pause) {
        ($error, $result) = $self->attempt($route, $options{retry_query}, $options{body});
    }
    return $result if !$error || any { $_ eq $error->{code} } ($options{tolerate} // [])->@*;
    $_->() for $options{explain}{ $error->{code} } // ();
    return $self->fail($error->@{qw(message hint)});
}

# Runs the command, and returns its JSON result. The options are those of `run_command`.
sub run {
    my ($self, $arguments, %options) = @_;
    my ($output, $complaint) = ('', '');
    my $status = PVE::Tools::run_command(
        ['archipelago', @$arguments, '--socket', $self->{socket}, $options{output} ? () : '--json'],
        timeout => ceil($self->seconds_left) || 1,
        noerr => 1,
        errfunc => sub { $complaint .= "$_[0]\n" },
        $options{output} ? () : (outfunc => sub { $output .= $_[0] }),
        %options,
    );
    return (decode($output) // [])->[0] if $status == 0;
    my ($failure) = (decode($complaint =~ /(.*)\n\z/ ? $1 : '') // [])->@*;
    $self->fail($failure->{error}->@{qw(message hint)}) if ref $failure eq 'HASH' && $failure->{error};
    my $cause = $complaint =~ s/\s+\z//r || 'it is not installed, or was killed';
    return $self->fail("`archipelago @$arguments[0 .. 2]` failed: $cause");
}

# Dies with a message, and optionally a remedy.
sub fail {
    my ($self, @parts) = @_;
    my $text = join '; ', grep { defined } @parts;
    utf8::encode($text) if utf8::is_utf8($text);
    die "$self->{subject}: $text\n";
}

# Percent-encodes a part of a URL.
sub escape {
    my ($text) = @_;
    utf8::encode($text);
    return $text =~ s/([^A-Za-z0-9._~-])/sprintf '%%%02X', ord $1/ger;
}

sub now {
    return clock_gettime(CLOCK_MONOTONIC);
}

# Of several nodes, the one with the common NBD socket path serves the guests of the host. Without a node, only requests
# fail, because an unmap needs none.
sub find_socket {
    my ($pattern) = @_;
    my @sockets = grep { !-e dirname($_) . '/removed' } bsd_glob($pattern, GLOB_ALPHASORT);
    my @chosen = @sockets == 1 ? @sockets : grep { -e dirname($_) . '/nbd-alias' } @sockets;
    return (socket => $chosen[0] =~ /\A(.*)\z/s) if @chosen == 1;
    my $problem =
        @sockets
        ? "several Archipelago nodes match $pattern; choose one with the option archipelago-socket"
        : "no Archipelago node runs on this host: there is no $pattern; see `archipelago doctor`";
    return (socket => '/nonexistent', problem => $problem);
}

# Returns the error, or undef and the result.
sub attempt {
    my ($self, $route, $parameters, $body) = @_;
    my $query = join '&', pairmap { "$a=" . escape($b) } ($parameters // [])->@*;
    my $json = $body ? $JSON->encode($body) : '';
    my $head = $route . ($query && "?$query") . " HTTP/1.0\r\n";
    $head .= "Content-Type: application/json\r\nContent-Length: " . length($json) . "\r\n" if $body;
    my $response = $self->exchange("$head\r\n$json") // return $self->timeout_error($route);

    my ($status, $text) = $response =~ m{\AHTTP/1\.[01] (\d{3}) .*?\r\n\r\n(.*)\z}s;
    my $decoded = defined $status ? decode($text) : undef;
    return (undef, $decoded->[0]) if $decoded && $status =~ /^2/;
    my $error = $decoded && ref $decoded->[0] eq 'HASH' ? $decoded->[0]{error} : undef;
    $self->fail("the node at $self->{socket} sent an incomplete or invalid response") if ref $error ne 'HASH';
    return $error;
}

# Sends a request, and reads until the node closes the connection. Returns undef at the deadline.
sub exchange {
    my ($self, $request) = @_;
    $self->fail($self->{problem}) if $self->{problem};
    # A blocking connect would wait indefinitely for a stalled node whose backlog is full.
    my $socket = IO::Socket::UNIX->new(Type => SOCK_STREAM) // die "cannot create a socket: $!\n";
    $socket->blocking(0);
    my $failure = "cannot reach the Archipelago node at $self->{socket}";
    connect $socket, pack_sockaddr_un($self->{socket}) or $self->fail("$failure: $!");
    local $SIG{PIPE} = 'IGNORE';
    # Every request fits into the buffer of a new socket.
    (syswrite($socket, $request) // 0) == length $request or $self->fail("$failure: $!");

    my ($response, $select) = ('', IO::Select->new($socket));
    while ((my $seconds = $self->seconds_left) > 0) {
        next if !$select->can_read($seconds);
        my $count = sysread $socket, $response, 1 << 16, length $response;
        $self->fail("$failure: $!") if !defined $count && !$!{EINTR} && !$!{EAGAIN};
        return $response if defined $count && $count == 0;
    }
    return;
}

sub timeout_error {
    my ($self, $route) = @_;
    my $outcome = $route =~ /^GET/ ? '' : ', and may still complete the change';
    my $message = "the Archipelago node did not respond within $self->{timeout_seconds} s$outcome";
    return { code => 'timeout', message => $message, hint => 'see `archipelago health`' };
}

# Returns the value in an array, or undef if the text is no JSON.
sub decode {
    my ($text) = @_;
    local $@ = undef;
    return scalar eval { [$JSON->decode($text)] };
}

1;
