# Stands in for Proxmox's runner of commands, with only the options that our plugin passes.
package PVE::Tools;

use v5.36;

use File::Temp qw(tempfile);
use IPC::Open3 qw(open3);

sub run_command {
    my ($command, %options) = @_;
    my @unknown = grep { !/\A(?:noerr|timeout|input|output|outfunc|errfunc)\z/ } keys %options;
    die "run_command has no option @unknown\n" if @unknown;
    my ($output, $errors) = (scalar tempfile(), scalar tempfile());
    my $input = $options{input};
    my $pid = open3($input, $options{output} // '>&' . fileno $output, '>&' . fileno $errors, @$command);
    local $SIG{ALRM} = sub { kill 'KILL', $pid; die "command '@$command' has timed out\n" };
    alarm($options{timeout} // 0);
    waitpid $pid, 0;
    my $status = $?;
    alarm 0;
    for ([$output, $options{outfunc}], [$errors, $options{errfunc}]) {
        my ($file, $receive) = @$_;
        seek $file, 0, 0;
        $receive->(s/\n\z//r) for <$file>;
    }
    return $status & 127 ? -1 : $status >> 8;
}

1;
