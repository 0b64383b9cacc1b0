# The storage class of a storage. Each new disk gets it, even a clone of a disk that has another class.
package PVE::Storage::Custom::Archipelago::Classes;

use v5.36;

use Exporter qw(import);
use List::Util qw(first);

our @EXPORT_OK = qw(class_field class_options get_class has_storage_class is_default_class);

our $DEFAULT_CLASS = 'default';
our $NAME_PATTERN = '[a-z0-9][a-z0-9_-]{0,62}';

my $CLASSES_LEVEL = 8;

sub is_default_class {
    my ($storage) = @_;
    return class_name($storage) eq $DEFAULT_CLASS;
}

# Returns the field for a request that creates a volume. Version 0.7.0 refuses it, so it needs the feature level.
sub class_field {
    my ($storage) = @_;
    return if is_default_class($storage) && !has_classes($storage);
    return (class => class_name($storage));
}

# Returns the options for `volume import`, which has no source to inherit from.
sub class_options {
    my ($storage) = @_;
    return is_default_class($storage) ? () : ('--class', class_name($storage));
}

# Returns true if a volume has the storage's class. A listing of version 0.7.0 refuses that field.
sub has_storage_class {
    my ($storage, $volume) = @_;
    my $info = $storage->node->request("GET /v1/volumes/id:$volume->{id}");
    return ($info->{class} // $DEFAULT_CLASS) eq class_name($storage);
}

# Returns the class with its space. Dies unless it accepts volumes.
sub get_class {
    my ($storage) = @_;
    my ($node, $name) = ($storage->node, class_name($storage));
    $node->fail("archipelago-class needs feature level $CLASSES_LEVEL", 'see `archipelago cluster upgrade`')
        if !has_classes($storage);
    my $class = first { $_->{name} eq $name && $_->{state} eq 'ready' } $node->request('GET /v1/classes')->@*;
    return $class // $node->fail("there is no class '$name'", 'list them with `archipelago class ls`');
}

# Returns the untainted name.
sub class_name {
    my ($storage) = @_;
    my $name = $storage->{class} // $DEFAULT_CLASS;
    return ($name =~ /\A($NAME_PATTERN)\z/)[0]
        // die "'$name' is no valid class; set archipelago-class to at most 63 of a-z 0-9 _ -\n";
}

# A node of version 0.7.0 reports no level here.
sub has_classes {
    my ($storage) = @_;
    return ($storage->node->request('GET /v1/node')->{level} // 0) >= $CLASSES_LEVEL;
}

1;
