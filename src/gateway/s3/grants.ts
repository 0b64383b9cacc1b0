/** ACLs in headers and in XML. Only those that equal a canned ACL are implemented. */
import type { CannedAcl } from '../../objects/index.ts';
import { split } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { headerOf, type S3Request } from './request.ts';
import { notImplemented } from './unsupported.ts';
import { malformed, type XmlElement } from './xml-input.ts';
import type { XmlTree } from './xml-output.ts';

const ALL_USERS = 'http://acs.amazonaws.com/groups/global/AllUsers';
const AUTHENTICATED_USERS = 'http://acs.amazonaws.com/groups/global/AuthenticatedUsers';
/**
 * Marks a grant to all users that stands for a public link or a container ACL. Clients send an ACL back, or copy it to
 * another object, and that must not open an object by its name.
 */
const INDIRECT = 'urn:archipelago:public-by-link-or-container';
const PERMISSIONS = ['FULL_CONTROL', 'READ', 'READ_ACP', 'WRITE', 'WRITE_ACP'];
const GRANT_HEADERS = PERMISSIONS.map((each) => [`x-amz-grant-${each.toLowerCase().replace('_', '-')}`, each] as const);

interface Grant {
  /** In lower case: `id`, `uri` or `emailaddress`. */
  readonly type: string;
  readonly grantee: string;
  readonly permission: string;
}

const toGroup = (grantee: string, permission: string): Grant => ({ type: 'uri', grantee, permission });

/** The grants besides the owner's. */
const GRANTS: Readonly<Record<CannedAcl, readonly Grant[]>> = {
  private: [],
  'authenticated-read': [toGroup(AUTHENTICATED_USERS, 'READ')],
  'public-read': [toGroup(ALL_USERS, 'READ')],
  'public-read-write': [toGroup(ALL_USERS, 'READ'), toGroup(ALL_USERS, 'WRITE')],
};
/** The account of a bucket owns all of its objects. */
const ALWAYS_TRUE = ['bucket-owner-full-control', 'bucket-owner-read'];

/** Returns undefined if the request has no ACL header. Without `owner`, a grant to the owner is not recognized. */
export function aclInHeaders(request: Pick<S3Request, 'headers'>, owner?: string): CannedAcl | undefined {
  const canned = headerOf(request, 'x-amz-acl');
  let grants: Grant[] | undefined;
  for (const [header, permission] of GRANT_HEADERS) {
    const value = headerOf(request, header);
    if (value) grants = [...(grants ?? []), ...value.split(',').map((each) => parseGrantee(each, permission))];
  }
  if (!canned) return grants && cannedAclOf(grants, owner);
  if (grants) throw new S3Error('InvalidRequest', 'A request must not have both x-amz-acl and x-amz-grant headers.');
  if (ALWAYS_TRUE.includes(canned)) return 'private';
  if (Object.hasOwn(GRANTS, canned)) return canned as CannedAcl;
  if (canned === 'aws-exec-read' || canned === 'log-delivery-write') throw notImplemented(`the ACL ${canned}`);
  throw new S3Error('InvalidArgument', `x-amz-acl must be one of ${Object.keys(GRANTS).join(', ')}.`);
}

function parseGrantee(text: string, permission: string): Grant {
  const [name, value] = split(text, '=');
  const type = name.trim().toLowerCase();
  if (value === undefined || !['id', 'uri', 'emailaddress'].includes(type))
    throw new S3Error('InvalidArgument', 'A grantee must be id=ACCOUNT or uri=GROUP.');
  return { type, grantee: value.trim().replace(/^"(.*)"$/, '$1'), permission };
}

/** `withdrawn` is an indirect ACL from which the client has removed the grant to all users. */
export function aclInDocument(document: XmlElement, owner: string): CannedAcl | 'indirect' | 'withdrawn' {
  if ((document.only('Owner', 'AccessControlList').optional('Owner')?.textOf('ID') ?? owner) !== owner)
    throw new S3Error('AccessDenied', 'An ACL cannot change the owner.');
  const grants = (document.optional('AccessControlList')?.only('Grant').children ?? []).map((grant) => {
    const permission = grant.only('Grantee', 'Permission').requiredText('Permission');
    const grantee = grant.required('Grantee').only('ID', 'URI', 'EmailAddress', 'DisplayName');
    const [name, other] = grantee.children.filter((child) => child.name !== 'DisplayName');
    if (name === undefined || other !== undefined) throw malformed('A Grantee must have one ID or one URI.');
    if (!PERMISSIONS.includes(permission)) throw malformed(`Permission must be one of ${PERMISSIONS.join(', ')}.`);
    return { type: name.name.toLowerCase(), grantee: name.only().text, permission };
  });
  const unmarked = grants.filter(({ grantee }) => grantee !== INDIRECT);
  const acl = cannedAclOf(unmarked, owner);
  if (unmarked.length === grants.length) return acl;
  return acl === 'public-read' ? 'indirect' : acl === 'private' ? 'withdrawn' : acl;
}

/** The owner always has full control, so its grants change nothing. */
function cannedAclOf(grants: readonly Grant[], owner: string | undefined): CannedAcl {
  const summarize = (list: readonly Grant[]) =>
    JSON.stringify(
      [...new Set(list.map(({ type, grantee, permission }) => `${permission} ${type} ${grantee}`))].sort(),
    );
  const others = summarize(grants.filter(({ type, grantee }) => type !== 'id' || grantee !== owner));
  const acl = (Object.keys(GRANTS) as CannedAcl[]).find((each) => summarize(GRANTS[each]) === others);
  if (acl === undefined) throw notImplemented('grants that differ from a canned ACL. Use a bucket policy');
  return acl;
}

/** As in S3, the right to write means nothing on an object. */
export function isPublicObject(acl: CannedAcl | undefined): boolean {
  if (acl === 'authenticated-read') throw notImplemented('authenticated-read for objects. Use a bucket policy');
  return acl === 'public-read' || acl === 'public-read-write';
}

export function renderAcl(acl: CannedAcl | 'indirect', owner: string): XmlTree {
  const tag = (type: string) => `Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="${type}"`;
  const user = { ID: owner, DisplayName: owner };
  const grants = acl === 'indirect' ? [...GRANTS['public-read'], toGroup(INDIRECT, 'READ')] : GRANTS[acl];
  const groups = grants.map(({ grantee, permission }) => ({
    [tag('Group')]: { URI: grantee },
    Permission: permission,
  }));
  const own = { [tag('CanonicalUser')]: user, Permission: 'FULL_CONTROL' };
  return { Owner: user, AccessControlList: { Grant: [...groups, own] } };
}
