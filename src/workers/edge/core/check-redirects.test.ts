import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EdgeRoute } from '../../../shared/wire/gen/edge.ts';
import { firstUrl, nextHop } from './check-redirects.ts';

test('[EDG67] a redirect is followed only if it stays on the route', () => {
  const site = EdgeRoute.create({ host: 'shop.test', path: '/' });
  const api = EdgeRoute.create({ host: 'shop.test', path: '/api', stripPath: true });
  const wildcard = EdgeRoute.create({ host: '*.shop.test', path: '/' });
  for (const [route, location, target] of [
    [site, '/login?a=b#c', '/login?a=b'],
    [site, 'http://SHOP.test/login', '/login'],
    [site, '/apiary', '/apiary'],
    [site, '/api/login', undefined],
    [site, '//other.test/login', undefined],
    [site, 'https://shop.test@other.test/', undefined],
    [site, 'https://shop.test:8443/login', undefined],
    [site, 'ftp://shop.test/login', undefined],
    [site, 'https://[', undefined],
    [api, 'login', '/login'],
    [api, '/api/login', '/login'],
    [api, '/login', undefined],
    [api, '/api/../login', undefined],
    [wildcard, 'https://www.shop.test/api', '/api'],
    [wildcard, 'https://sso.shop.test/login', undefined],
  ] as const) {
    const hop = nextHop(route, [site, api, wildcard], firstUrl(route), location);
    assert.equal(hop?.target, target, location);
  }
});
