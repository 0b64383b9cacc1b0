/** `archipelago volume import` and `export`: the command lines. The work is in files that only these two load. */
import { type Command, Option } from 'commander';
import { descriptorOf } from '../../images/addresses.ts';
import { IMAGE_FORMATS, type ImageFormat } from '../../images/formats.ts';
import { formatSize, parseBlockSize, parseSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import type { ProgressForm } from './progress.ts';
import { allocatedText } from './views.ts';
import { blockSizeOption, sizeField } from './volume.ts';
import { checkedName } from './volume-names.ts';

const progressOption = () =>
  new Option('--progress <form>', 'json: a line a second on standard error, with the bytes of data').choices(['json']);

function progressForm({ progress }: { progress?: 'json' }, asJson: boolean): ProgressForm {
  return progress ?? (asJson ? 'none' : 'bar');
}

export function addTransferCommands(volume: Command, session: CliSession): void {
  addImportCommand(volume, session);
  addExportCommand(volume, session);
}

function addImportCommand(volume: Command, session: CliSession): void {
  addLeaf<{
    format?: ImageFormat | 'auto';
    allowBacking?: string;
    progress?: 'json';
    blockSize?: string;
    size?: string;
  }>(volume, session, {
    usage: 'import <source> <name>',
    summary: 'Make a volume of a disk image',
    details:
      'The source is a file or block device, - for standard input, an NBD URI, or an image or snapshot of RBD, named as QEMU does: ' +
      'rbd:POOL/IMAGE[@SNAPSHOT][:conf=FILE][:id=USER]. A file whose name and content both say so is unpacked and converted. Where only one of ' +
      'them does, --format has to say what it is: raw takes the bytes as they are, auto believes the content. Zeros are not stored, and a size ' +
      'that is no multiple of 512 is padded. An import that fails or is stopped leaves no volume. Other formats than raw, and RBD, need ' +
      'qemu-utils (Debian); RBD also qemu-block-extra.',
    options: [
      new Option('--format <format>', 'what the source is').choices([...IMAGE_FORMATS, 'auto']),
      new Option(
        '--allow-backing <dir>',
        'also read files in this folder that the image names; else an image that needs others is refused',
      ),
      blockSizeOption(),
      new Option('--size <size>', 'a size larger than the source; the rest is zeros'),
      progressOption(),
    ],
    examples: [
      'volume import debian.raw debian',
      'volume import debian.qcow2 debian',
      'volume import appliance.ova appliance',
      'volume import ubuntu-cloudimg.img ubuntu --format qcow2',
      'volume import overlay.qcow2 disk --allow-backing /srv/images',
      'curl -sSf https://example.org/debian.raw.xz | archipelago volume import - debian --format xz',
      'volume import nbd://host/export copy',
      'volume import rbd:vms/disk1@monday disk1',
    ],
    async run({ args, options, client, clock, asJson }) {
      const request = {
        source: args[0]!,
        name: checkedName(args[1]!),
        format: options.format ?? null,
        allowBacking: options.allowBacking ?? null,
        ...sizeField('blockSize', options.blockSize, parseBlockSize),
        ...sizeField('size', options.size, (text) => parseSize(text, '--size')),
      };
      const { importVolume } = await import('./import.ts');
      const made = await importVolume(request, {
        client: await client(),
        clock,
        progress: progressForm(options, asJson),
      });
      const allocated = made.allocatedBytes === null ? '' : `, ${allocatedText(made, formatSize)} allocated`;
      return { json: made, text: `Imported '${visible(made.name)}', ${formatSize(made.size)}${allocated}.` };
    },
  });
}

function addExportCommand(volume: Command, session: CliSession): void {
  addLeaf<{ format?: 'raw' | 'qcow2'; inPlace?: true; progress?: 'json' }>(volume, session, {
    usage: 'export <volume> <destination>',
    summary: 'Write a volume or snapshot to a disk image',
    details:
      'The destination is a file or block device, - for standard output, an NBD URI, or a new image of RBD, named as QEMU does: ' +
      'rbd:POOL/IMAGE[:conf=FILE][:id=USER]. A file is replaced when all of the image has been written beside it. A volume is read through a ' +
      'snapshot of its own, so I/O may go on; files and images of RBD get holes where the volume has zeros. qcow2 and RBD need qemu-utils ' +
      '(Debian); RBD also qemu-block-extra.',
    options: [
      new Option('--format <format>', 'format of a file (default: raw)').choices(['raw', 'qcow2']),
      new Option(
        '--in-place',
        'write over an old file at once, where there is no room for two; a failure leaves half an image',
      ),
      progressOption(),
    ],
    examples: [
      'volume export disk1 disk1.raw',
      'volume export disk1 disk1.qcow2 --format qcow2',
      'volume export disk1 - | zstd > disk1.raw.zst',
      'volume export disk1 nbd+unix:///copy?socket=/tmp/nbd.sock',
      'volume export disk1 rbd:vms/disk1:conf=/etc/ceph/ceph.conf',
    ],
    async run({ args, options, client, clock, asJson }) {
      const { exportVolume } = await import('./export.ts');
      const request = {
        name: checkedName(args[0]!, 'volume'),
        destination: args[1]!,
        format: options.format ?? 'raw',
        inPlace: options.inPlace === true,
      };
      const done = await exportVolume(request, {
        client: await client(),
        clock,
        progress: progressForm(options, asJson),
      });
      // Standard output is the image itself.
      if (descriptorOf(done.destination, 1) === 1) return null;
      return {
        json: done,
        text: `Exported '${visible(done.name)}' to ${visible(done.destination)}, ${formatSize(done.size)}.`,
      };
    },
  });
}
