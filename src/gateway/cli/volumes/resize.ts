/**
 * `archipelago volume resize`.
 *
 * `--size +SIZE` is a compare-and-set: the command reads the size, and requests the sum on the condition that the size
 * is still the same. It never computes a second sum, so one command grows the volume at most once. If another resize
 * comes first, the command fails instead of absorbing that one.
 */
import { type Command, Option } from 'commander';
import type { Output, VolumeView } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import { parseArgument } from '../../../api/text/arguments.ts';
import { parseNewSize } from '../../../api/text/quantities.ts';
import { ArchipelagoError, refuseProblem, sizeProblem } from '../../../base/index.ts';
import { warn } from '../../../terminal/output.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { parseSize } from '../options/sizes.ts';
import { checkedName } from '../options/volume-names.ts';
import { resizeLine, undoText } from '../views.ts';

interface ResizeOptions {
  size: string;
  shrink?: true;
  force?: true;
  permanent?: true;
}

export function addResizeCommand(volume: Command, session: CliSession): void {
  addLeaf<ResizeOptions>(volume, session, {
    usage: 'resize <volume>',
    summary: 'Grow or shrink a volume',
    details:
      'Host devices follow the new size. A guest with the export of `volume uri --guest` sees it after one more ' +
      "request and QEMU's block_resize. Other clients see it after they reconnect. With +SIZE, each run grows the " +
      'volume again, so a script that retries must give the new size.',
    options: [
      new Option(
        '--size <size>',
        'new size, such as 10G or 1.5TiB (powers of 1024), or +SIZE to grow by that much',
      ).makeOptionMandatory(),
      new Option('--shrink', 'allow a smaller size; only the trash, if it is on, keeps the data beyond the new end'),
      new Option('--force', 'shrink even if clients are attached; their I/O beyond the new end fails'),
      new Option('--permanent', 'do not keep the state before a shrink in the trash'),
    ],
    examples: [
      'volume resize disk1 --size 20G',
      'volume resize disk1 --size +10G',
      'volume resize disk1 --size 5G --shrink',
    ],
    async run({ args, options, api }) {
      const view: Output<'resizeVolume'> = await (options.size.startsWith('+') ? growBy : resizeTo)(
        api,
        checkedName(args[0]!),
        options,
      );
      warn(view.warnings);
      return { json: view, text: resizeLine(view) + undoText(view) };
    },
  });
}

async function resizeTo(api: AdminRequest, name: string, options: ResizeOptions): Promise<VolumeView> {
  if (options.size.startsWith('-'))
    throw new ArchipelagoError('invalid-argument', `--size '${options.size}' is not a size`, {
      hint: 'to shrink a volume, give its new size and --shrink',
    });
  const { shrink = false, force, permanent } = options;
  const body = { size: parseSize(options.size), shrink, force, permanent };
  // Only a size with a fraction can be taken for a rounded one.
  if (options.size.includes('.')) {
    const current = await api('volumeInfo', { name });
    body.size = parseArgument('--size', options.size, (text) => parseNewSize(text, current.size));
  }
  return api('resizeVolume', { name, body });
}

export async function growBy(api: AdminRequest, name: string, options: ResizeOptions): Promise<VolumeView> {
  if (options.shrink)
    throw new ArchipelagoError('invalid-argument', `--size '${options.size}' grows the volume, and --shrink is given`, {
      hint: 'to shrink a volume, give its new size',
    });
  const growthBytes = parseSize(options.size.slice(1), 'the growth');
  const { size: ifSize } = await api('volumeInfo', { name });
  const size = ifSize + growthBytes;
  refuseProblem(`the new size of ${size} bytes`, sizeProblem(size));
  return api('resizeVolume', { name, body: { size, ifSize } }).catch((cause: unknown) => {
    if (!(cause instanceof ArchipelagoError)) throw cause;
    if (cause.code !== 'timeout' && cause.code !== 'unavailable') throw cause;
    const hint = `the volume may have grown; retry with --size ${size}, which cannot grow it twice`;
    throw new ArchipelagoError(cause.code, cause.message, { cause, hint });
  });
}
