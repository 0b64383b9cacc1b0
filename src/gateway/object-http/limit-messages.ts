/** The texts with which all protocols report that an account or a key has reached a limit. */
import type { LimitRefusal } from '../../objects/index.ts';

const describe = (records: string, remedy: string, setting: string) =>
  `The account has reached its limit of ${records}. ${remedy}, or ask an administrator to raise objects.${setting}.`;

export const LIMIT_MESSAGES: Readonly<Record<LimitRefusal | 'restricted-key', string>> = {
  'container-limit': describe('containers and buckets', 'Delete one', 'accountContainers'),
  'upload-limit': describe('open uploads', 'Complete or abort some', 'accountOpenUploads'),
  'hash-limit': describe('blocks in open uploads', 'Complete or abort some uploads', 'accountPostedHashes'),
  'snapshot-limit': describe('snapshot copies', 'Delete some and wait two hours', 'accountSnapshotCopies'),
  'restricted-key':
    'This key is read-only, confined to one bucket or expiring, and the request exceeds that. Such a key also ' +
    'manages no access and no bucket settings. Use a key without restrictions.',
};
