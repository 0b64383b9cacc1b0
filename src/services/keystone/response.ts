/**
 * Parses the response to `GET /v3/auth/tokens`. Keystone may quote the token, so no error here quotes the response.
 */
import { PROJECT_ID } from '../../objects/control-process.ts';
import type { ProjectGrant } from '../../objects/index.ts';
import type { KeystoneSettings } from './settings.ts';

/** An LDAP directory can supply any text as an id. */
const USER_ID = /^[^\p{Cc}\p{Cs}]{1,255}$/u;
const UTC_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?Z$/;

/** Why a valid token gives no access. */
export type Denial = 'unscoped' | 'project-id' | 'constrained' | 'no-role';

export type Validation = ProjectGrant | Denial | 'invalid';

type Roles = Pick<KeystoneSettings, 'adminRoles' | 'readerRoles'>;
type Fields = Readonly<Record<string, unknown>>;

/** Keystone, or the path to it, has given no verdict. The message is meant for the operator. */
export class KeystoneFault extends Error {}

export function parseValidation(status: number, body: string, roles: Roles): Validation {
  const { token, error } = parseObject(body);
  if (status === 200) return parseToken(fieldsOf(token), roles);
  // Without Keystone's error document, these statuses come from a proxy or from a wrong URL.
  if ((status === 401 || status === 404) && fieldsOf(error)['code'] === status) return 'invalid';
  const advice = status === 403 ? '; its policy identity:validate_token must allow rule:token_subject' : '';
  throw new KeystoneFault(`a validation has got HTTP status ${status}${advice}`);
}

/** Checks the response to `GET /v3`. */
export function checkVersion(status: number, body: string): void {
  const { id } = fieldsOf(parseObject(body)['version']);
  if (status !== 200 || typeof id !== 'string' || !id.startsWith('v3'))
    throw new KeystoneFault(`the URL is not that of Keystone's API v3 (HTTP status ${status})`);
}

function parseToken(token: Fields, { adminRoles, readerRoles }: Roles): Validation {
  const { id: userId } = fieldsOf(token['user']);
  if (typeof userId !== 'string' || !USER_ID.test(userId)) throw malformed('user.id');
  const times = { issuedAtMs: timeOf(token, 'issued_at'), expiresAtMs: timeOf(token, 'expires_at') };
  if (token['project'] === undefined || token['is_domain']) return 'unscoped';
  const { id: projectId } = fieldsOf(token['project']);
  if (typeof projectId !== 'string') throw malformed('project.id');
  if (!PROJECT_ID.test(projectId)) return 'project-id';
  // The gateway enforces neither access rules nor the binding to a client certificate.
  if (fieldsOf(token['application_credential'])['access_rules'] || token['oauth2_credential']) return 'constrained';
  const held = roleNames(token['roles']);
  const isAdmin = adminRoles.some((role) => held.includes(role));
  if (!isAdmin && !readerRoles.some((role) => held.includes(role))) return 'no-role';
  return { projectId, userId, isReadOnly: !isAdmin, ...times };
}

/** Omits the roles of a domain, whose names that domain can choose. */
function roleNames(roles: unknown): string[] {
  if (!Array.isArray(roles)) throw malformed('roles');
  return roles.map(fieldsOf).flatMap(({ name, domain_id: domainId }) => {
    if (typeof name !== 'string') throw malformed('roles');
    return domainId ? [] : name.toLowerCase();
  });
}

function timeOf(token: Fields, field: string): number {
  const text = token[field];
  const ms = typeof text === 'string' && UTC_TIME.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(ms)) throw malformed(field);
  return ms;
}

function parseObject(body: string): Fields {
  try {
    return fieldsOf(JSON.parse(body));
  } catch {
    // The callers report the field that they miss.
    return {};
  }
}

const fieldsOf = (value: unknown): Fields => (typeof value === 'object' && value !== null ? (value as Fields) : {});

const malformed = (field: string) => new KeystoneFault(`the response to a validation has no valid 'token.${field}'`);
