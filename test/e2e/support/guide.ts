/** Extracts the commands of the operator's pages in docs/, and runs them as a reader would type them. */
import { parseBlocks, readPage } from '../../../chaos/fixtures/manual.ts';
import type { Host } from './host.ts';

const PAGES = [
  'docs/getting-started/installing.md',
  'docs/guides/operating.md',
  'docs/guides/upgrading.md',
  'docs/guides/monitoring.md',
  'docs/guides/troubleshooting.md',
  'docs/guides/disaster-recovery.md',
];

/** The text of each section, by its heading. */
export function readSections(...pages: readonly string[]): ReadonlyMap<string, string> {
  const texts = pages.flatMap((page) => readPage(page).split(/^## /m).slice(1));
  const sections = new Map(texts.map((text) => [text.slice(0, text.indexOf('\n')), text]));
  if (sections.size !== texts.length) throw new Error('two sections have the same heading, which hides one of them');
  return sections;
}

export const SECTIONS = readSections(...PAGES);

export interface Step {
  /** The last number of its host's address. */
  readonly host: number;
  /** One command or pipeline, with its here-document. */
  readonly command: string;
}

/** A line with a here-document, or lines up to one that does not end in `|` or `\`. */
const COMMAND = /^.*<<'?(\w+)'?\n[\s\S]*?^\1$|^(?:.*[|\\]\n)*.+$/gm;

/** Each command of a section, once for each host that the first line of its block names. */
export function stepsOf(title: string, sections = SECTIONS): Step[] {
  const scripts = parseBlocks(sections.get(title)!).filter(({ language }) => language === 'sh');
  return scripts.flatMap(({ text }) => {
    const [heading = '', ...lines] = text.split('\n');
    if (!/^# on (10\.0\.0\.|node)\d/.test(heading)) throw new Error(`a block of '${title}' names no host: ${heading}`);
    const commands = lines.join('\n').match(COMMAND)!;
    return Array.from(heading.matchAll(/(?:10\.0\.0\.|node)(\d)/g)).flatMap(([, host]) =>
      commands.map((command) => ({ host: Number(host), command })),
    );
  });
}

/** Resolves to what the command printed. A reboot resolves when the host is up again. */
export async function typeStep(hosts: readonly Host[], { host, command }: Step): Promise<string> {
  if (command !== 'systemctl reboot') return hosts[host - 1]!.run(`exec 2>&1\n${command}`);
  await hosts[host - 1]!.reboot();
  return '';
}
