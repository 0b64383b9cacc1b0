/** `archipelago volume limit`. */
import { type Command, Option } from 'commander';
import { type LimitTexts, parseLimits } from '../../../api/text/io-limits.ts';
import { formatLimits } from '../../../terminal/io-limits.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';

export function addLimitCommand(volume: Command, session: CliSession): void {
  addLeaf<LimitTexts>(volume, session, {
    usage: 'limit <volume>',
    summary: 'Set or show the I/O limits of a volume',
    details:
      'The limits apply at once, to the sum of all clients on all nodes. Requests above a limit are delayed. ' +
      '0, none or off removes a limit, and an omitted option keeps its value.',
    options: [
      new Option('--iops <count>', 'reads, writes, trims and zeroing requests per second'),
      new Option('--bandwidth <size>', 'bytes read and written per second, such as 20M or 1.5GiB (powers of 1024)'),
      new Option('--burst <duration>', 'let the volume save the unused allowance of this long, such as 30s'),
    ],
    examples: [
      'volume limit disk1 --iops 500 --bandwidth 20M',
      'volume limit disk1 --burst 30s',
      'volume limit disk1 --iops 0 --bandwidth 0',
    ],
    async run({ args, options, api }) {
      const name = checkedName(args[0]!);
      const body = parseLimits(options, '--');
      const view = await (body === null ? api('volumeInfo', { name }) : api('limitVolume', { name, body }));
      const state = view.limits ? `is limited to ${formatLimits(view.limits)}` : 'has no I/O limits';
      return { json: view, text: `'${visible(view.name)}' ${state}.` };
    },
  });
}
