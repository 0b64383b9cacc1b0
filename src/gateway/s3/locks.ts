/** Object lock: the configuration of a bucket, and the retention and the legal hold of a version. */
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { parseLegalHold, parseLockConfiguration, parseRetention } from './lock-formats.ts';
import { bucketRoutes, empty, objectRoutes, type S3Request } from './request.ts';
import { selectVersion, updateAttributes } from './versions.ts';
import { readXml } from './xml-input.ts';
import { isoTime, xmlResponse } from './xml-output.ts';

const MAX_DOCUMENT_BYTES = 4 << 10;

const BUCKET = { subresource: 'object-lock', action: 'administer' } as const;
const RETENTION = { subresource: 'retention', parameters: ['versionId'], action: 'administer' } as const;
const LEGAL_HOLD = { ...RETENTION, subresource: 'legal-hold' } as const;

export const LOCK_ROUTES = [
  ...bucketRoutes([
    {
      ...BUCKET,
      operation: 'GetObjectLockConfiguration',
      method: 'GET',
      permission: 's3:GetBucketObjectLockConfiguration',
      handle: getConfiguration,
    },
    {
      ...BUCKET,
      operation: 'PutObjectLockConfiguration',
      method: 'PUT',
      permission: 's3:PutBucketObjectLockConfiguration',
      handle: putConfiguration,
    },
  ]),
  ...objectRoutes([
    {
      ...RETENTION,
      operation: 'GetObjectRetention',
      method: 'GET',
      permission: 's3:GetObjectRetention',
      handle: getRetention,
    },
    {
      ...RETENTION,
      operation: 'PutObjectRetention',
      method: 'PUT',
      permission: 's3:PutObjectRetention',
      handle: putRetention,
    },
    {
      ...LEGAL_HOLD,
      operation: 'GetObjectLegalHold',
      method: 'GET',
      permission: 's3:GetObjectLegalHold',
      handle: getLegalHold,
    },
    {
      ...LEGAL_HOLD,
      operation: 'PutObjectLegalHold',
      method: 'PUT',
      permission: 's3:PutObjectLegalHold',
      handle: putLegalHold,
    },
  ]),
];

async function getConfiguration(_request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const lock = core.getLockConfiguration(context);
  if (lock === null) throw new S3Error('ObjectLockConfigurationNotFoundError');
  const rule = lock.defaultRetention;
  return xmlResponse('ObjectLockConfiguration', {
    ObjectLockEnabled: 'Enabled',
    Rule: rule && { DefaultRetention: { Mode: rule.mode, [rule.unit === 'days' ? 'Days' : 'Years']: rule.count } },
  });
}

async function putConfiguration(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const lock = parseLockConfiguration(await readXml(request, 'ObjectLockConfiguration', MAX_DOCUMENT_BYTES));
  await core.putLockConfiguration(context, lock);
  return empty(200);
}

function requireLock(context: core.ObjectContext): void {
  if (core.getLockConfiguration(context) === null) throw new core.ObjectError('no-lock');
}

async function attributesOf(request: S3Request, context: core.ObjectContext): Promise<core.ObjectAttributes> {
  requireLock(context);
  const { object } = (await selectVersion(request, context)).found;
  if (object === null) throw new S3Error('NoSuchKey');
  return object.attributes ?? {};
}

async function getRetention(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const { retention } = await attributesOf(request, context);
  if (retention === undefined) throw new S3Error('NoSuchObjectLockConfiguration');
  return xmlResponse('Retention', { Mode: retention.mode, RetainUntilDate: isoTime(retention.untilMs) });
}

async function putRetention(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  requireLock(context);
  const retention = parseRetention(request, await readXml(request, 'Retention', MAX_DOCUMENT_BYTES));
  return empty(200, await updateAttributes(request, context, { retention }));
}

async function getLegalHold(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const { hasLegalHold } = await attributesOf(request, context);
  return xmlResponse('LegalHold', { Status: hasLegalHold ? 'ON' : 'OFF' });
}

async function putLegalHold(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  requireLock(context);
  const isOn = parseLegalHold(await readXml(request, 'LegalHold', MAX_DOCUMENT_BYTES));
  return empty(200, await updateAttributes(request, context, { hasLegalHold: isOn || null }));
}
