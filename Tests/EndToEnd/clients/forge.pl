# forge.pl WHAT: changes CRIU's images in this folder, as a device would do that lies. WHAT is a function at the end.
use strict;

# Numbers and messages in the encoding of Protocol Buffers. A message is a list of fields: [ID, value], and a
# third value that tells whether it is a text of digits.
sub number { my $n = shift; $n < 128 ? chr $n : chr($n & 127 | 128) . number($n >> 7) }
sub encode { join "", map { my ($id, $value) = @$_; !$_->[2] && $value =~ /^\d+$/ ? number($id << 3) . number($value)
    : number($id << 3 | 2) . number(length $value) . $value } @_ }

sub decode {
    my ($bytes, @fields) = shift;
    my $next = sub { my ($n, $shift, $byte) = (0, 0); do { $byte = ord substr $bytes, 0, 1, ""; $n |= ($byte & 127) << $shift; $shift += 7 }
        while $byte & 128; $n };
    while (length $bytes) {
        my $key = $next->();
        my $is_text = ($key & 7) == 2;
        push @fields, [$key >> 3, $is_text ? substr($bytes, 0, $next->(), "") : $next->(), $is_text];
    }
    @fields;
}

sub field { my ($id, @fields) = @_; (map { $_->[1] } grep { $_->[0] == $id } @fields)[0] }

# The messages of an image, after its two magic numbers.
sub image {
    open my $file, "<:raw", $_[0] or die "$_[0]: $!";
    local $/;
    my ($bytes, @messages) = scalar <$file>;
    for (my $at = 8; $at < length $bytes; $at += 4 + unpack "V", substr $bytes, $at, 4) {
        push @messages, [decode(substr $bytes, $at + 4, unpack "V", substr $bytes, $at, 4)];
    }
    (substr($bytes, 0, 8), @messages);
}

sub save {
    my ($name, $magic, @messages) = @_;
    open my $file, ">:raw", $name or die "$name: $!";
    print $file $magic, map { my $bytes = encode(@$_); pack("V", length $bytes) . $bytes } @messages;
}

# A message with another value in the field that this path of IDs leads to.
sub change {
    my ($value, $bytes, $id, @path) = @_;
    encode(map { $_->[0] == $id ? [$id, @path ? change($value, $_->[1], @path) : $value, $_->[2]] : $_ } decode($bytes));
}

my ($name) = glob "mountpoints-*.img";
my ($magic, @mounts) = image($name);
my %id = map { field(7, @$_) => field(2, @$_) } @mounts;

# A new file system with folders of the device.
sub overlay {
    save($name, $magic, @mounts, [[1, 17], [2, 99901], [3, 901], [4, $id{"/"}], [5, 0], [6, "/"], [7, "/mnt"], [8, "overlay"],
        [9, "lowerdir=/root:/etc"], [17, 0], [18, $_[0]]]);
}

# Nothing is mounted at this path any more.
sub unmount {
    my ($path) = @_;
    save($name, $magic, grep { field(7, @$_) ne $path } @mounts);
}

# The real file of /proc is mounted where Docker has mounted /dev/null to hide it.
sub show {
    my ($path) = @_;
    my ($mount) = map { encode(@$_) } grep { field(7, @$_) eq "/proc/sys" } @mounts;
    $mount = change($id{$path}, change($path =~ s{^/proc}{}r, change($path, $mount, 7), 6), 2);
    save($name, $magic, map { field(7, @$_) eq $path ? [decode($mount)] : $_ } @mounts);
}

# A read-only mount can be written to.
sub writable {
    my ($path) = @_;
    for my $mount (grep { field(7, @$_) eq $path } @mounts) {
        $_->[1] &= ~1 for grep { $_->[0] == 5 } @$mount;
    }
    save($name, $magic, @mounts);
}

# The mount of /proc covers the read-only one of /proc/sys.
sub cover {
    for my $mount (@mounts) {
        $_->[1] = $id{"/"} for grep { $_->[0] == 4 && field(7, @$mount) eq "/proc/sys" } @$mount;
    }
    save($name, $magic, @mounts);
}

# The app has an open file that was removed, under a name that leads to the device's files.
sub remove {
    my ($path) = @_;
    my $owner = encode(map { [$_, 0] } 1..5);
    my $file = sub { [[1, 1], [2, $_[0]], [3, encode([1, $_[0]], [2, 0], [3, 0], [5, $owner], [6, $_[1]], [7, $id{"/"} * 2])]] };
    my ($magic, @files) = image("files.img");
    save("files.img", $magic, @files, $file->(50001, "/none"), $file->(50002, $path));
    save("remap-fpath.img", pack("VV", 0x54564319, 0x59133954), [[1, 50001], [2, 50002], [3, 0]]);
}

# The app has a file open that tells it of all files that others open.
sub watch {
    my ($magic, @files) = image("files.img");
    save("files.img", $magic, @files, [[1, 12], [2, 50001], [14, encode([1, 50001], [2, 0], [3, encode(map { [$_, 0] } 1..5)], [5, 0], [6, 2])]]);
}

# The root folder of the first process is this one.
sub root {
    my ($path) = @_;
    my (undef, $process) = image("fs-1.img");
    my ($magic, @files) = image("files.img");
    save("files.img", $magic,
        map { field(2, @$_) == field(2, @$process) ? [decode(change($path, encode(@$_), 3, 6))] : $_ } @files);
}

# Programs that the first process starts can get more rights than it has.
sub new_rights {
    my ($magic, $process) = image("core-1.img");
    save("core-1.img", $magic, [decode(change(0, encode(@$process), 5, 10, 18))]);
}

# The first process is the device's root.
sub user {
    my ($magic, $process) = image("core-1.img");
    my $bytes = encode(@$process);
    $bytes = change(0, $bytes, 5, 10, $_) for 1, 3, 5, 7;
    save("core-1.img", $magic, [decode($bytes)]);
}

# The first process can get a real-time priority.
sub real_time {
    my ($magic, $process) = image("core-1.img");
    my $limits = field(8, decode(field(3, @$process)));
    my $index = 0;
    my $new = encode(map { $index++ == 14 ? [$_->[0], encode([1, 99], [2, 99])] : $_ } decode($limits));
    save("core-1.img", $magic, [decode(change($new, encode(@$process), 3, 8))]);
}

# The memory of the first process is where CRIU's code is while it restores the process.
sub memory {
    my ($magic, $memory) = image("mm-1.img");
    my ($area) = grep { $_->[0] == 14 } @$memory;
    $area->[1] = change(1 << 16, change(1 << 24, $area->[1], 2), 1);
    save("mm-1.img", $magic, [(grep { $_->[0] != 14 } @$memory), $area]);
}

# CRIU changes the functions in this small library of the kernel. They are at an address before it.
sub vdso {
    open my $file, "+<:raw", "pages-1.img" or die "pages-1.img: $!";
    my $place = 0;
    while (read $file, my $page, 4096) {
        if ($page =~ /^\x7fELF.*(__vdso_time|__kernel_clock_gettime)/s) {
            seek $file, $place + 64 + 16, 0;
            print $file pack "Q", 1 << 20;
            last;
        }
        $place += 4096;
    }
}

my $what = shift;
no strict "refs";
&$what(@ARGV);
