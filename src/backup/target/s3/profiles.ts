/** Parses an AWS credentials or configuration file as people type it. No error repeats a value, which may be secret. */
import { ArchipelagoError } from '../../../base/index.ts';

const SECTION = /^\[(?:\s*profile\s)?(.*)\]$/i;
const ASSIGNMENT = /^(?:(?:export|set)\s+)?["']?([a-z](?:[\w .-]*[\w.-])?)\s*(?:["']\s*)?(?:=|:(?!\/\/))\s*(.*)$/is;
const QUOTED = /^["'“‘](.*)["'”’][;,]?$/s;

/** The other names of settings, without `aws_`. Most are those of the environment variables. */
const ALIASES: ReadonlyMap<string, string> = new Map([
  ['endpoint_url_s3', 's3.endpoint_url'],
  ['default_region', 'region'],
  ['security_token', 'session_token'],
]);
/** The settings of AWS and of login tools that mention an endpoint, a URL or a host, but not that of S3. */
const OTHER_ENDPOINTS =
  /^use_|regional|discovery|metadata_service|^ignore_|_mode$|host_prefix|sso|saml|okta|adfs|azure/;
/** `endpoint`, also with one half misspelled. */
const ENDPOINT_NAME = /end.?p|dpo|point|^e.*url/;
const SERVER_NAME = /ur[li]|host|server|address$/;

interface Entry {
  readonly line: number;
  /** In lowercase and without `aws_`. A nested key follows its parent and a dot. Empty if the line is malformed. */
  readonly key: string;
  readonly value: string;
  /** The AWS SDK accepts this spelling too. */
  readonly isStandard: boolean;
}

export class ProfileFile {
  readonly path: string;
  /** The entries before the first section are under ''. */
  private readonly sections = new Map<string, Entry[]>();

  constructor(path: string, content: Buffer) {
    this.path = path;
    let section = '';
    let parent: { key: string; indent: number } | null = null;
    for (const [index, raw] of decode(content)
      .split(/\r\n?|\n/)
      .entries()) {
      const text = raw.split(/(?:^|\s)[#;]/)[0]!.trim();
      if (text === '') continue;
      const name = SECTION.exec(text)?.[1]?.trim();
      const indent = raw.length - raw.trimStart().length;
      if (name !== undefined || (parent !== null && indent <= parent.indent)) parent = null;
      if (name !== undefined) {
        section = name.replace(/["']/g, '').replace(/^default$/i, 'default');
        continue;
      }
      const [, typed = '', value = text] = ASSIGNMENT.exec(text) ?? [];
      const plain = typed.toLowerCase().replace(/^aws_/, '');
      const key: string = parent === null ? (ALIASES.get(plain) ?? plain) : `${parent.key}.${plain}`;
      if (value === '') parent ??= { key, indent };
      const standardName = /key|token/.test(key) ? `aws_${key}` : key;
      const isStandard = text.split('=')[0]!.trim() === standardName;
      if (!this.sections.has(section)) this.sections.set(section, []);
      this.sections.get(section)!.push({ line: index + 1, key, value: value.replace(QUOTED, '$1').trim(), isStandard });
    }
  }

  get sectionNames(): string[] {
    return [...this.sections.keys()];
  }

  has(profile: string): boolean {
    return this.entriesOf(profile).length > 0;
  }

  /** Also finds the setting below `s3 =`. The last line applies, but a standard spelling precedes all others. */
  get(profile: string, key: string): string | undefined {
    const entries = this.entriesOf(profile).filter((each) => [key, `s3.${key}`].includes(each.key) && each.value);
    return (entries.findLast((each) => each.isStandard) ?? entries.at(-1))?.value;
  }

  /**
   * Throws if a line may have been meant to name the S3 server. The caller has found no endpoint, and would otherwise
   * send the backups elsewhere. A file that other tools share is not strict, because it may have the URLs of those.
   */
  refuseMistypedEndpoint(profile: string, isStrict: boolean): void {
    const strays = isStrict ? this.sectionNames.filter((name) => /^(s3|services\b.*)$/i.test(name)) : [];
    const entry = [profile, ...strays]
      .flatMap((name) => this.entriesOf(name))
      .find(({ key, value }) => {
        const name = key.replace(/^s3\./, '') || value.toLowerCase();
        if ((key !== '' && OTHER_ENDPOINTS.test(name)) || /^(?!s3\.)\w+\.endpoint_url$/.test(key)) return false;
        return ENDPOINT_NAME.test(name) || (isStrict && (SERVER_NAME.test(name) || /^https?:/i.test(value)));
      });
    if (entry === undefined) return;
    // What precedes the `=` of a stray secret is not a key.
    const key = entry.value !== '' && /^[a-z3_. -]{1,24}$/.test(entry.key) ? ` ('${entry.key}')` : '';
    const message = `line ${entry.line} of ${this.path}${key} looks like the S3 endpoint, but sets no endpoint_url`;
    throw new ArchipelagoError('invalid-argument', message, {
      hint: `write \`endpoint_url = https://HOST\` below [${profile}]; to use AWS, remove the line`,
    });
  }

  private entriesOf(profile: string): Entry[] {
    return (profile === 'default' ? ['', profile] : [profile]).flatMap((name) => this.sections.get(name) ?? []);
  }
}

/** Windows programs write byte order marks and UTF-16, and web pages contain zero-width spaces. */
function decode(content: Buffer): string {
  const encoding = content[0] === 0xff ? 'utf-16le' : content[0] === 0xfe ? 'utf-16be' : 'utf-8';
  return new TextDecoder(encoding).decode(content).replace(/[\u200b\ufeff]/g, '');
}
