/** `archipelago backup init` and `backup change-key`. */
import { readFileSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { Option } from 'commander';
import type { InitializedTarget } from '../../../api/backups/targets.ts';
import type { AdminClient } from '../../../api/client/client.ts';
import { looksEncrypted } from '../../../crypto/cipher.ts';
import { warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import type { LeafCommand } from '../leaf.ts';
import { connectWithTarget, keyFileOption, type TargetFlags } from './options.ts';
import { runOnTarget } from './runner.ts';

export const initCommand = (): LeafCommand<TargetFlags> => ({
  usage: 'init <target>',
  summary: 'Create a target in a directory or at s3://BUCKET/PREFIX',
  details:
    'With --key-file, the target is encrypted. The file holds a passphrase or random bytes, and no backup can be ' +
    'restored without it. An existing target keeps its id, its key and its backups. Needs no cluster.',
  options: [keyFileOption()],
  examples: ['backup init /mnt/backups', 'backup init s3://backups/cluster1 --key-file /etc/backup.key'],
  async run(call) {
    const location = call.args[0]!;
    const result = await runOnTarget(call, location, 'init', {}, 'Initializing');
    warn(result.warnings);
    return { json: result, text: initReport(visible(location), result) };
  },
});

export const changeKeyCommand = (): LeafCommand<{ keyFile: string; newKeyFile: string }> => ({
  usage: 'change-key <target>',
  summary: 'Change the key of an encrypted target',
  details:
    'No data is rewritten, and schedules continue without a change. After an interruption, one or both of the keys ' +
    'work; repeat the command if the old one does. Needs no cluster, unless the old key is a sealed file in the ' +
    'backup-keys of an encrypted cluster: the node then reads both files.',
  options: [
    keyFileOption().makeOptionMandatory(),
    new Option('--new-key-file <file>', 'file with the new key').makeOptionMandatory(),
  ],
  examples: ['backup change-key /mnt/backups --key-file old.key --new-key-file new.key'],
  async run(call) {
    const location = call.args[0]!;
    const { keyFile, newKeyFile } = call.options;
    const result = isSealedKey(keyFile)
      ? await changeKeyAtNode(call.client, location, keyFile, newKeyFile)
      : await runOnTarget(call, location, 'changeKey', { newKeyFile }, 'Changing the key');
    warn(result.warnings);
    return { json: result, text: `Changed the key of ${visible(location)}.` };
  },
});

function isSealedKey(file: string): boolean {
  try {
    return file.endsWith('.master') && statSync(file).isFile() && looksEncrypted(readFileSync(file));
  } catch {
    // Reading it as a key file reports the cause.
    return false;
  }
}

async function changeKeyAtNode(client: () => Promise<AdminClient>, target: string, oldFile: string, newFile: string) {
  const fields = { target, keyFile: resolve(oldFile), newKeyFile: resolve(newFile) };
  const { node, body } = await connectWithTarget(client, fields);
  return node.request('changeBackupKey', { body });
}

function initReport(location: string, { id, encrypted, created, repaired }: InitializedTarget): string {
  const what = `the ${encrypted ? 'encrypted' : 'plain'} target ${id}`;
  if (!created) return [`${location} already holds ${what}.`, ...repaired.map((key) => `Repaired ${key}.`)].join('\n');
  return `Created ${what} at ${location}.${encrypted ? ' Keep a copy of the key file outside this site.' : ''}`;
}
