/** The commands that set up a client with a new key. Each is one line, without syntax that only one shell has. */
import { DEFAULT_KEY, type IssuedKey } from '../../../../base/portable.ts';
import { shellWord } from '../../../web/texts.ts';

interface Configuration {
  readonly instruction: string;
  readonly setup: string;
  readonly example: string;
}

export type Program = 'rclone' | 'aws' | 'sync';

export const REGION = 'us-east-1';

const command = (...words: string[]) =>
  words.map((word) => (/^--[a-z-]+$/.test(word) ? word : shellWord(word))).join(' ');

/** `gateway` is the URL of the object gateway, without a final slash. */
export function configurationsOf(issued: IssuedKey, gateway: string): Record<Program, Configuration> {
  const { account, name, key, bucket, readOnly, s3 } = issued;
  const user = `${account}:${issued.user}`;
  // Both programs replace a profile of the same name without asking. The AWS CLI splits some names at dots.
  const profile = `${account}-${name === DEFAULT_KEY ? issued.user : name}`.replaceAll('.', '_');
  // The chunk settings keep a large file in one object, which a share and a confined key then cover.
  const swift = [`auth=${gateway}/auth/v1.0`, `user=${user}`, `key=${key}`, 'chunk_size=5T', 'no_chunk=true'];
  const aws = {
    aws_access_key_id: s3.accessKey,
    aws_secret_access_key: s3.secretKey,
    region: REGION,
    endpoint_url: gateway,
  };
  const sides = ['FOLDER', `object:/${account}/${bucket ?? 'BUCKET'}/FOLDER`];
  return {
    rclone: {
      instruction: 'Install rclone, and run this in a terminal or in PowerShell.',
      setup: command('rclone', 'config', 'create', profile, 'swift', ...swift),
      example: command('rclone', 'lsf', `${profile}:${bucket ?? ''}`),
    },
    aws: {
      instruction:
        'Run this in a terminal or in PowerShell. Before versions 1.29 and 2.13, each command needs --endpoint-url.',
      setup: Object.entries(aws)
        .map((setting) => command('aws', 'configure', 'set', ...setting, '--profile', profile))
        .join('\n'),
      example: command(
        'aws',
        's3',
        'ls',
        ...(bucket === null ? [] : [`s3://${bucket}`]),
        '--profile',
        profile,
        '--endpoint-url',
        gateway,
      ),
    },
    sync: {
      instruction: 'On Linux, run this and paste the key when it asks. The sync command transfers only changed blocks.',
      setup: command('archipelago', 'login', gateway, '--user', user),
      example: command('archipelago', 'sync', ...(readOnly ? sides.toReversed() : sides)),
    },
  };
}
