/** The table `[objects.keystone]` of `node.toml`. */
import { z } from 'zod';
import { withoutTrailingSlashes } from '../base/index.ts';
import { isProtectedUrl, newAccountQuota } from './oidc-config.ts';

const roles = z.array(z.string().min(1));

export const keystoneSchema = z
  .strictObject({
    url: z
      .string()
      .refine(
        (url) => /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/.test(url) && URL.canParse(url),
        'must be a URL such as https://keystone.example.org:5000/v3',
      )
      .describe("The URL of Keystone's API, with or without `/v3`"),
    caFile: z.string().min(1).optional().describe('A PEM file of authorities for Keystone, besides the default ones'),
    insecure: z
      .boolean()
      .default(false)
      .describe('Allow HTTP beyond loopback. The network can then read tokens, and forge access to any project'),
    adminRoles: roles.default(['admin', 'member']).describe("The roles with full access to their project's account"),
    readerRoles: roles.default(['reader']).describe('The roles with read-only access to it'),
    ...newAccountQuota,
  })
  .refine(({ url, insecure }) => insecure || isProtectedUrl(url), {
    path: ['url'],
    message: "must use HTTPS, unless Keystone is on loopback or 'objects.keystone.insecure' is set",
  });

export function resolveKeystone(given: z.output<typeof keystoneSchema>, resolvePath: (path: string) => string) {
  const { url, caFile, adminRoles, readerRoles, quotaBytes, quotaObjects } = given;
  return {
    url: `${withoutTrailingSlashes(url).replace(/\/v3$/, '')}/v3`,
    caFile: caFile === undefined ? null : resolvePath(caFile),
    adminRoles: adminRoles.map((role) => role.toLowerCase()),
    readerRoles: readerRoles.map((role) => role.toLowerCase()),
    quotaBytes,
    quotaObjects,
  };
}
