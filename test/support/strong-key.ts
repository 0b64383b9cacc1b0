import { hash } from 'node:crypto';

/** Returns a key that a new slot accepts, and that depends only on a short name. */
export const strongKey = (name: string): string => hash('sha256', name, 'base64');
