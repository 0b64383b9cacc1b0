/**
 * The default encryption of a bucket on an encrypted store. As in AWS, every bucket has SSE-S3, and a deletion resets
 * it to that. No other setting is implemented, so nothing is stored.
 */
import * as core from '../../../objects/index.ts';
import { bucketRoutes, empty } from '../request.ts';
import { ENCRYPTION_ALGORITHM, notImplemented } from '../unsupported.ts';
import { malformed, readXml, type XmlElement } from '../xml-input.ts';
import { xmlResponse } from '../xml-output.ts';
import { recordOf } from './buckets.ts';

const ROOT = 'ServerSideEncryptionConfiguration';
const ENCRYPTION = { subresource: 'encryption', action: 'administer' } as const;
const RULE = {
  ApplyServerSideEncryptionByDefault: { SSEAlgorithm: ENCRYPTION_ALGORITHM },
  BucketKeyEnabled: false,
  BlockedEncryptionTypes: { EncryptionType: 'SSE-C' },
};

export const BUCKET_ENCRYPTION_ROUTES = bucketRoutes([
  {
    ...ENCRYPTION,
    operation: 'GetBucketEncryption',
    method: 'GET',
    permission: 's3:GetEncryptionConfiguration',
    async handle(_request, context) {
      recordOf(context);
      return xmlResponse(ROOT, { Rule: RULE });
    },
  },
  {
    ...ENCRYPTION,
    operation: 'PutBucketEncryption',
    method: 'PUT',
    permission: 's3:PutEncryptionConfiguration',
    async handle(request, context) {
      recordOf(context);
      const configuration = await readXml(request, ROOT);
      await core.confirmAuthorized(context);
      checkRule(configuration.only('Rule').required('Rule'));
      return empty(200);
    },
  },
  {
    ...ENCRYPTION,
    operation: 'DeleteBucketEncryption',
    method: 'DELETE',
    permission: 's3:PutEncryptionConfiguration',
    async handle(_request, context) {
      recordOf(context);
      return empty(204);
    },
  },
]);

export function checkRule(rule: XmlElement): void {
  rule.only(...Object.keys(RULE));
  // A bucket key affects only SSE-KMS.
  if (!/^(true|false)$/.test(rule.textOf('BucketKeyEnabled') ?? 'false'))
    throw malformed('BucketKeyEnabled must be true or false.');
  for (const type of rule.optional('BlockedEncryptionTypes')?.only('EncryptionType').children ?? []) {
    if (type.only().text === 'NONE') throw notImplemented('SSE-C, which must stay blocked');
    if (type.text !== 'SSE-C') throw malformed('EncryptionType must be SSE-C or NONE.');
  }
  const byDefault = rule.optional('ApplyServerSideEncryptionByDefault')?.only('SSEAlgorithm', 'KMSMasterKeyID');
  if (byDefault === undefined) return;
  const algorithm = byDefault.requiredText('SSEAlgorithm');
  if (algorithm.startsWith('aws:') || byDefault.textOf('KMSMasterKeyID'))
    throw notImplemented(`SSE-KMS or DSSE-KMS. Use ${ENCRYPTION_ALGORITHM} without a key`);
  if (algorithm !== ENCRYPTION_ALGORITHM) throw malformed(`SSEAlgorithm must be ${ENCRYPTION_ALGORITHM}.`);
}
