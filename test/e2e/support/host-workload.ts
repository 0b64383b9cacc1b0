/**
 * Verified writes on one test host: a service that writes files to a mounted volume, and a QEMU guest that writes
 * sectors to another volume. Neither unit has a dependency on Archipelago's units, and QEMU does not reconnect.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { bootSector, problemsOfDisk, problemsOfReports, SECTOR_BYTES } from '../../../chaos/process/qemu/guest.ts';
import type { Host } from './host.ts';
import { eventually } from './wait.ts';

const LINES_PER_FILE = 2000;
const UNSYNCED_AT_STOP = 20;

/**
 * Prints the number of each file that it has closed, and dies at any error. It syncs every fifth file, and none of
 * those that it writes after SIGTERM.
 */
const FILE_WRITER = String.raw`
use IO::Handle;
$| = 1;
my ($directory) = @ARGV;
my $left;
$SIG{TERM} = sub { $left //= ${UNSYNCED_AT_STOP} };
mkdir $directory or die "mkdir: $!";
for (my $number = 1; !defined $left || $left--; $number++) {
  open my $file, '>', "$directory/$number" or die "open: $!";
  print $file "$directory/$number\n" x ${LINES_PER_FILE} or die "write: $!";
  $file->flush && $file->sync or die "fsync: $!" if !defined $left && $number % 5 == 0;
  close $file or die "close: $!";
  print "$number\n";
  select undef, undef, undef, 0.1 if !defined $left;
}
print "stopped\n";`;

export interface Written {
  readonly files: number;
  readonly sectors: number;
}

export class HostWorkload {
  private readonly host: Host;
  private readonly volume: string;
  /** The name of the guest's volume, of the directory of files, and of the logs. */
  private readonly name: string;

  private constructor(host: Host, volume: string, name: string) {
    this.host = host;
    this.volume = volume;
    this.name = name;
  }

  /** `archipelago-map@VOLUME` must be active. */
  static async start(host: Host, volume: string, name: string): Promise<HostWorkload> {
    await writeFile(host.path('/var/tmp/writer.pl'), FILE_WRITER);
    await writeFile(host.path('/var/tmp/boot-sector'), bootSector());
    await host.run(`
      archipelago volume create ${name} --size 1G
      uri=$(archipelago volume uri ${name})
      qemu-io -f raw -c 'write -s /var/tmp/boot-sector 0 ${SECTOR_BYTES}' -c flush "$uri"
      systemd-run --unit=files -p StandardOutput=append:/var/log/${name}.files perl /var/tmp/writer.pl /srv/${volume}/${name}
      # The guest polls its disk, so it would use a whole CPU.
      systemd-run --unit=guest -p StandardOutput=append:/var/log/${name}.sectors -p StandardError=journal --nice=10 --uid=nobody -p SupplementaryGroups=archipelago \\
        qemu-system-x86_64 -nodefaults -display none -machine pc,accel=tcg -m 16 -serial stdio \\
        -drive "file=$uri,format=raw,if=none,id=disk,werror=report,throttling.iops-total=100" -device virtio-blk-pci,drive=disk,write-cache=off,bootindex=0`);
    return new HostWorkload(host, volume, name);
  }

  /** Resolves when both writers have completed more writes, and rejects when one of them has reported an error. */
  async progress(): Promise<void> {
    const before = await this.written();
    await eventually(`${this.name} is written`, async () => {
      const { files, sectors } = await this.written();
      return files >= before.files + 10 && sectors >= before.sectors + 20;
    });
  }

  /** Also remounts the volume, so that `verify` reads from the store and not from the page cache. */
  async stop(): Promise<void> {
    await this.host.run(`systemctl stop files guest; systemctl restart archipelago-map@${this.volume}`);
  }

  /** After `stop` or a reboot: checks every closed file and every acknowledged sector. */
  async verify(): Promise<Written> {
    const { host, name } = this;
    const { files, sectors } = await this.written();
    const lost: string[] = [];
    for (let number = 1; number <= files; number++) {
      const path = `/srv/${this.volume}/${name}/${number}`;
      if ((await readFile(host.path(path), 'utf8').catch(String)) !== `${path}\n`.repeat(LINES_PER_FILE))
        lost.push(path);
    }
    expect(lost, 'lost files').toEqual([]);
    expect((await this.log('files')).at(-1), 'the file writer ran until it was stopped').toBe('stopped');
    await host.run(
      `qemu-img dd -f raw bs=1M count=${Math.ceil(((sectors + 2) * SECTOR_BYTES) / 2 ** 20)} "if=$(archipelago ` +
        `volume uri ${name})" of=/var/tmp/disk`,
    );
    expect(problemsOfDisk(await readFile(host.path('/var/tmp/disk')), sectors)).toEqual([]);
    return { files, sectors };
  }

  private async written(): Promise<Written> {
    const files = (await this.log('files')).filter((line) => line !== 'stopped');
    const sectors = await this.log('sectors');
    expect(
      files.filter((line) => !/^\d+$/.test(line)),
      `errors of the files of ${this.name}`,
    ).toEqual([]);
    expect(problemsOfReports(sectors.map((text) => ({ text, atMs: 0 }))), `errors of the guest ${this.name}`).toEqual(
      [],
    );
    return { files: files.length, sectors: sectors.length };
  }

  /** Returns the complete lines of a log. The logs are on the host's own disk. */
  private async log(kind: 'files' | 'sectors'): Promise<string[]> {
    return (await readFile(this.host.path(`/var/log/${this.name}.${kind}`), { encoding: 'utf8', flag: 'a+' }))
      .split('\n')
      .slice(0, -1);
  }
}
