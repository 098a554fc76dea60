/** The public names under which the ingress serves a port over HTTPS. */
import { z } from 'zod';
import { limits } from '../../core/limits.ts';

/** Caddy names files after a domain, and one configuration value holds all domains. */
const DOMAIN_LENGTH_MAX = 128;

/** A domain becomes the name of a directory on the ingress hosts, so nothing else may pass. */
export const domainName = z
  .string()
  .max(DOMAIN_LENGTH_MAX)
  .regex(
    /^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])$/,
    'a domain such as shop.example.org: in lower case, without a wildcard, scheme, port or path',
  );

export const domainNames = z.array(domainName).min(1).max(limits.domainsPerPort).optional();
