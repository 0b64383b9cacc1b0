/** The size options of volumes. */
import { Option } from 'commander';
import { parseArgument } from '../../../api/text/arguments.ts';
import * as quantities from '../../../api/text/quantities.ts';
import { blockSizeProblem, chunkSizeProblem, refuseProblem, sizeProblem } from '../../../base/index.ts';

export const sizeOption = () => new Option('--size <size>', 'size, such as 10G or 1.5TiB (powers of 1024), or bytes');

export const blockSizeOption = () =>
  new Option('--block-size <size>', 'block size: a power of two from 64K to 64M (default: 4M)');

/** Parses the size of a volume. `option` is the name used in error messages. */
export function parseSize(text: string, option = '--size'): number {
  const bytes = parseArgument(option, text, quantities.parseVolumeSize);
  refuseProblem(`${option} '${text}'`, sizeProblem(bytes));
  return bytes;
}

export function parseSourceSize(text: string): number {
  return parseArgument('--source-size', text, quantities.parseSize);
}

export function parseBlockSize(text: string): number {
  const bytes = parseArgument('--block-size', text, quantities.parseSize);
  refuseProblem(`--block-size '${text}'`, blockSizeProblem(bytes));
  return bytes;
}

export function parseChunkSize(text: string): number {
  const bytes = parseArgument('--chunk-size', text, quantities.parseSize);
  refuseProblem(`--chunk-size '${text}'`, chunkSizeProblem(bytes));
  return bytes;
}

/** Returns `{ [key]: parsed }`, or an empty object if the option was not given. */
export function sizeField<K extends string>(
  key: K,
  text: string | undefined,
  parse: (text: string) => number,
): { [P in K]?: number } {
  return (text === undefined ? {} : { [key]: parse(text) }) as { [P in K]?: number };
}
