/** Turns a Keystone token into a session, and creates the account of its project at the first request (ADR 67). */
import type { Clock, Log } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import type { User } from '../../registry/index.ts';
import { type ClientOptions, KeystoneClient } from './client.ts';
import type { Denial, Validation } from './response.ts';
import { GRANT_MS, Validations } from './validations.ts';

/** A Fernet token, or a JSON Web Signature. No token or generated key of this cluster has either form. */
const KEYSTONE_TOKEN = /^(gAAAAA[\w-]{90,}={0,2}|eyJ[\w-]+\.eyJ[\w-]+\.[\w-]+)$/;
const MAX_TOKEN_LENGTH = 2048;

const DENIALS: Record<Denial, string> = {
  unscoped: 'The Keystone token must be scoped to a project.',
  'project-id': "The id of the token's project must have 32 hexadecimal digits.",
  constrained: 'Keystone tokens with access rules, or that are bound to a certificate, are not accepted.',
  'no-role': 'The Keystone token has no role that gives access to object storage.',
};
const CLOSED = "The project's account is suspended or being purged, or its name has another owner. Ask the operator.";
const RECOVERING =
  'No account is created during a recovery, or on a standby before its site restore. Ask the operator.';

interface KeystoneOptions extends ClientOptions {
  readonly users: Pick<core.Authentication['users'], 'user'>;
  readonly findUser: (query: core.PersonQuery) => Promise<core.PersonResult>;
  readonly clock: Clock;
  readonly log: Log;
}

export class KeystoneTokens implements core.ProjectTokens {
  readonly validations: Validations;
  private readonly options: KeystoneOptions;
  /** By project. Only a valid token adds an entry. */
  private readonly enrollments = new Map<string, Promise<core.PersonResult>>();

  constructor(options: KeystoneOptions) {
    this.options = options;
    this.validations = new Validations(new KeystoneClient(options), options.clock, options.log);
  }

  recognizes(token: string): boolean {
    return token.length <= MAX_TOKEN_LENGTH && KEYSTONE_TOKEN.test(token);
  }

  async findSession(token: string): Promise<core.ProjectSession | null> {
    const { validation, staleAtMs } = await this.validations.verdictOn(token);
    const grant = grantOf(validation);
    if (grant === null) return null;
    const { projectId, expiresAtMs } = grant;
    const lookUp = () => this.options.users.user(projectId, core.PROJECT_USER);
    const identity = identityOf((await lookUp()) ?? (await this.enroll(projectId).then(lookUp)), grant);
    return identity && { identity, expiresAtMs, staleAtMs };
  }

  async confirm(token: string, admitted: core.ProjectGrant): Promise<core.Identity | null> {
    const { users, clock } = this.options;
    // Keystone does not distinguish an expired token from a revoked one, and its clock may be ahead.
    const mayHaveExpired = admitted.expiresAtMs <= clock.wallMs() + GRANT_MS;
    const grant = mayHaveExpired ? admitted : grantOf((await this.validations.verdictOn(token)).validation);
    return grant && identityOf(await users.user(grant.projectId, core.PROJECT_USER), grant);
  }

  private async enroll(projectId: string): Promise<void> {
    const { enrollments } = this;
    const { settings, findUser } = this.options;
    if (!enrollments.has(projectId)) {
      const query = {
        person: core.projectAsPerson(projectId),
        quota: { bytes: settings.quotaBytes, objects: settings.quotaObjects },
        newUser: { account: projectId, name: core.PROJECT_USER },
      };
      enrollments.set(
        projectId,
        findUser(query).finally(() => enrollments.delete(projectId)),
      );
    }
    const result = await enrollments.get(projectId);
    if (result === 'recovering') throw new core.TokenRefusal('unavailable', RECOVERING);
  }
}

function grantOf(validation: Validation): core.ProjectGrant | null {
  if (validation === 'invalid') return null;
  if (typeof validation === 'string') throw new core.TokenRefusal('forbidden', DENIALS[validation]);
  return validation;
}

function identityOf(found: { readonly user: User } | null, grant: core.ProjectGrant): core.Identity | null {
  // The lookup omits the link of a suspended user.
  if (found === null || !core.isProjectUser(found.user)) throw new core.TokenRefusal('forbidden', CLOSED);
  return core.projectIdentity(found.user, grant);
}
