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

sub new {
    my ($class, $socket_pattern, $timeout_seconds) = @_;
    my %socket = find_socket($socket_pattern // $DEFAULT_SOCKETS);
    return bless { %socket, timeout_seconds => $timeout_seconds, deadline => now() + $timeout_seconds }, $class;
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
#   query     a list of keys and values
#   body      the JSON body
#   tolerate  the error codes for which the result is undef, and not an exception
#   explain   functions by error code, which may die with a better message
sub request {
    my ($self, $route, %options) = @_;
    my $query = join '&', pairmap { "$a=" . escape($b) } ($options{query} // [])->@*;
    my $body = $options{body} ? $JSON->encode($options{body}) : '';
    my $head = $route . ($query && "?$query") . " HTTP/1.0\r\n";
    $head .= "Content-Type: application/json\r\nContent-Length: " . length($body) . "\r\n" if $body;
    my $response = $self->exchange("$head\r\n$body");

    my ($status, $text) = $response =~ m{\AHTTP/1\.[01] (\d{3}) .*?\r\n\r\n(.*)\z}s;
    my $decoded = defined $status ? decode($text) : undef;
    return $decoded->[0] if $decoded && $status =~ /^2/;
    my $error = $decoded && ref $decoded->[0] eq 'HASH' ? $decoded->[0]{error} : undef;
    die "the Archipelago node at $self->{socket} sent an incomplete or invalid response\n" if ref $error ne 'HASH';
    my $is_tolerated = any { $_ eq $error->{code} } ($options{tolerate} // [])->@*;
    return undef if $is_tolerated;    ## no critic (ProhibitExplicitReturnUndef): callers use the result in lists
    $_->() for $options{explain}{ $error->{code} } // ();
    die describe($error);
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
    die describe($failure->{error}) if ref $failure eq 'HASH' && $failure->{error};
    die "`archipelago @$arguments[0 .. 2]` failed: ", $complaint || "it is not installed, or was killed\n";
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
        ? "several Archipelago nodes match $pattern; choose one with the option archipelago-socket\n"
        : "no Archipelago node runs on this host: there is no $pattern; see `archipelago doctor`\n";
    return (socket => '/nonexistent', problem => $problem);
}

# Sends a request, and reads until the node closes the connection.
sub exchange {
    my ($self, $request) = @_;
    die $self->{problem} if $self->{problem};
    # A blocking connect would wait indefinitely for a stalled node whose backlog is full.
    my $socket = IO::Socket::UNIX->new(Type => SOCK_STREAM) // die "cannot create a socket: $!\n";
    $socket->blocking(0);
    my $failure = "cannot reach the Archipelago node at $self->{socket}";
    connect $socket, pack_sockaddr_un($self->{socket}) or die "$failure: $!\n";
    local $SIG{PIPE} = 'IGNORE';
    # Every request fits into the buffer of a new socket.
    (syswrite($socket, $request) // 0) == length $request or die "$failure: $!\n";

    my ($response, $select) = ('', IO::Select->new($socket));
    while ((my $seconds = $self->seconds_left) > 0) {
        next if !$select->can_read($seconds);
        my $count = sysread $socket, $response, 1 << 16, length $response;
        die "$failure: $!\n" if !defined $count && !$!{EINTR} && !$!{EAGAIN};
        return $response if defined $count && $count == 0;
    }
    my $outcome = $request =~ /^GET/ ? '' : ', and may still complete the change';
    die "the Archipelago node did not respond within $self->{timeout_seconds} s$outcome; see `archipelago health`\n";
}

# Returns the value in an array, or undef if the text is no JSON.
sub decode {
    my ($text) = @_;
    local $@ = undef;
    return scalar eval { [$JSON->decode($text)] };
}

sub describe {
    my ($error) = @_;
    my $text = join '; ', grep { defined } $error->@{qw(message hint)};
    utf8::encode($text);
    return "Archipelago: $text\n";
}

1;
