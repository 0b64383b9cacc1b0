/**
 * The stored form of a public link: `TOKEN[.folder][.EXPIRY_MS][.moving]`. The suffixes are part of the one value
 * that moves, repairs and backups copy, so no copy can lose them.
 */

export interface Link {
  /** The credential in the URL. */
  readonly token: string;
  /** The link serves the names below its path, instead of the object at it. */
  readonly isFolder: boolean;
  readonly expiresAtMs: number | null;
}

const STORED = /^([^.]+)(\.folder)?(?:\.(\d{1,15}))?(?:\.moving)?$/;
const MOVING = '.moving';

export const formatLink = ({ token, isFolder, expiresAtMs }: Link): string =>
  `${token}${isFolder ? '.folder' : ''}${expiresAtMs === null ? '' : `.${expiresAtMs}`}`;

/** Returns null for the empty value, and for one with an unknown suffix, which may restrict the link. */
export function parseLink(stored: string): Link | null {
  const [, token, folder, expiry] = STORED.exec(stored) ?? [];
  if (token === undefined) return null;
  return { token, isFolder: folder !== undefined, expiresAtMs: expiry === undefined ? null : Number(expiry) };
}

/** Returns null unless the link works at that time. */
export function activeLink(stored: string, wallMs: number): Link | null {
  const link = isMovingLink(stored) ? null : parseLink(stored);
  return link !== null && (link.expiresAtMs === null || wallMs < link.expiresAtMs) ? link : null;
}

/** Whether a move has emptied the link's folder, and has yet to carry the link. */
export const isMovingLink = (stored: string): boolean => stored.endsWith(MOVING);

export const setMoving = (stored: string, isMoving: boolean): string =>
  (isMovingLink(stored) ? stored.slice(0, -MOVING.length) : stored) + (isMoving ? MOVING : '');

export const isFolderLink = (stored: string): boolean => parseLink(stored)?.isFolder === true;

/**
 * Returns the link of a path that is published again. The URL stays only if it still works and serves the same kind,
 * so that it never gains access. Its expiry changes only on request.
 */
export function republish(stored: string, requested: string, clearsExpiry: boolean, wallMs: number): string {
  const [before, link] = [activeLink(stored, wallMs), parseLink(requested)];
  if (before === null || before.isFolder !== link?.isFolder) return requested;
  return formatLink({ ...before, expiresAtMs: link.expiresAtMs ?? (clearsExpiry ? null : before.expiresAtMs) });
}
