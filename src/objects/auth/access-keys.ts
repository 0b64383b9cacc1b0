/**
 * The access keys of S3. A signature can be verified only with the secret key itself, which is therefore derived from
 * the user's record and a secret of the cluster. Nothing is stored for it, and it changes with the user's key.
 */
import { createHmac, createSecretKey } from 'node:crypto';
import { DEFAULT_KEY } from '../../base/index.ts';
import type { User } from '../../registry/index.ts';
import type { Identity } from '../core/identity.ts';
import type { UserKey } from './user-keys.ts';

/** `ACCOUNT~USER`, and `~KEY` for a named key. No name can contain a `~`, and URLs need not escape it. */
const ACCESS_KEY = /^([\w.-]{1,64})~([\w.-]{1,64})(?:~([\w.-]{1,64}))?$/;
/** The length of AWS's secret keys. In hexadecimal digits, which need no quoting anywhere, that makes 160 bits. */
const SECRET_KEY_LENGTH = 40;

export interface S3Keys {
  readonly accessKey: string;
  readonly secretKey: string;
}

/** The user who signed a request, with the keys that were valid then. */
export interface Signer extends S3Keys {
  readonly identity: Identity;
}

/** Without `key`, it returns those of the default key. */
export function s3KeysOf(s3Secret: string, user: User, key?: UserKey): S3Keys {
  const { account, name } = user;
  const { keyHash, s3KeyMask } = key ?? user;
  const accessKey = `${account}~${name}${key === undefined || key.name === DEFAULT_KEY ? '' : `~${key.name}`}`;
  const digest = createHmac('sha256', createSecretKey(s3Secret, 'hex')).update(`${account}\n${name}\n${keyHash}`);
  const derived = digest.digest('hex').slice(0, SECRET_KEY_LENGTH);
  return { accessKey, secretKey: s3KeyMask === undefined ? derived : xor(derived, s3KeyMask) };
}

/**
 * Returns the mask with which a restored user has `secretKey` in this cluster, whose own secret stays. A new key or a
 * new S3 secret still changes the result.
 */
export function s3KeyMaskFor(s3Secret: string, user: User, secretKey: string, key?: UserKey): string {
  return s3KeysOf(s3Secret, { ...user, s3KeyMask: secretKey }, key && { ...key, s3KeyMask: secretKey }).secretKey;
}

const xor = (a: string, b: string) =>
  (BigInt(`0x${a}`) ^ BigInt(`0x${b}`)).toString(16).padStart(SECRET_KEY_LENGTH, '0');

/** Returns null for a key that no user can have. */
export function parseAccessKey(
  accessKey: string,
): { account: string; name: string; keyName: string | undefined } | null {
  const match = ACCESS_KEY.exec(accessKey);
  return match && { account: match[1]!, name: match[2]!, keyName: match[3] };
}
