import { describe, expect, it } from 'vitest'
import { mirrorOf, sourceFor } from '../../tools/servers/debian-mirror.mjs'

const SOURCES = '/etc/apt/sources.list.d/debian.sources'

/** Formats one line of apt's output: origin, label, code name, source entry and address. */
function list(...fields: readonly [string, string, string, string, string]): string {
  return `${fields.join('\t')}\n`
}

const DOCKER = list(
  'Docker',
  'Docker CE',
  'bookworm',
  '/etc/apt/sources.list.d/docker.list:1',
  'https://docker.example/debian/',
)
const SECURITY = list(
  'Debian',
  'Debian-Security',
  'bookworm-security',
  `${SOURCES}:2`,
  'http://security.example/debian-security/',
)
const UPDATES = list('Debian', 'Debian', 'bookworm-updates', `${SOURCES}:1`, 'http://updates.example/debian/')
const BACKPORTS = list(
  'Debian Backports',
  'Debian Backports',
  'bookworm-backports',
  `${SOURCES}:1`,
  'http://backports.example/debian/',
)
const MAIN = list('Debian', 'Debian', 'bookworm', `${SOURCES}:1`, 'https://mirror.example/debian/')

describe('mirrorOf', () => {
  it('picks the main Debian archive, not updates, backports or third-party repositories', () => {
    expect(mirrorOf(DOCKER + SECURITY + UPDATES + BACKPORTS + MAIN)).toEqual({
      address: 'https://mirror.example/debian',
      file: SOURCES,
    })
  })

  it('picks the first of several mirrors and skips CD-ROM sources', () => {
    const disc = list('Debian', 'Debian', 'bookworm', '/etc/apt/sources.list:1', 'cdrom:[Debian 12]/')
    const second = list(
      'Debian',
      'Debian',
      'trixie',
      '/etc/apt/sources.list:3',
      'http://second.example/debian/',
    )
    expect(mirrorOf(disc + MAIN + second).address).toBe('https://mirror.example/debian')
  })

  it('accepts a mirror list file and strips the trailing slash', () => {
    const text = list('Debian', 'Debian', 'sid', `${SOURCES}:1`, 'mirror+file:/etc/apt/mirrors.txt/')
    expect(mirrorOf(text).address).toBe('mirror+file:/etc/apt/mirrors.txt')
  })

  it('throws and lists the configured origins if there is no Debian mirror', () => {
    const ubuntu = list(
      'Ubuntu',
      'Ubuntu',
      'noble',
      '/etc/apt/sources.list.d/ubuntu.sources:1',
      'http://mirror.example/ubuntu/',
    )
    expect(() => mirrorOf(ubuntu + ubuntu + DOCKER)).toThrow(
      'apt has no Debian mirror configured (its packages come from Ubuntu, Docker): set HOLDFAST_DEBIAN_MIRROR=address',
    )
    expect(() => mirrorOf('')).toThrow('apt has no package lists and could not download any')
  })
})

describe('sourceFor', () => {
  const head = (address: string) =>
    `Types: deb\nURIs: ${address}\nSuites: experimental sid\nComponents: main\n`
  const suites = ['experimental', 'sid']

  it("copies the signature options only from the mirror's own entry in a deb822 sources file", () => {
    const text = `# Types: deb
Types: deb
URIs: http://security.example/debian-security
Suites: bookworm-security
Components: main
Signed-By: /keys/security.gpg

Enabled: yes
Types: deb deb-src
URIs: http://other.example/debian
 https://mirror.example/debian/
Suites: bookworm bookworm-updates
# Signed-By: /keys/old.gpg
Components: main contrib
Architectures: amd64
signed-by:
 -----BEGIN PGP PUBLIC KEY BLOCK-----
 .
 mDMEYCQjIxYJKwYBBAHaRw8BAQdA
 -----END PGP PUBLIC KEY BLOCK-----
Check-Valid-Until: no
`
    expect(sourceFor(suites, 'https://mirror.example/debian', text)).toBe(
      `${head('https://mirror.example/debian')}signed-by: 
 -----BEGIN PGP PUBLIC KEY BLOCK-----
 .
 mDMEYCQjIxYJKwYBBAHaRw8BAQdA
 -----END PGP PUBLIC KEY BLOCK-----
Check-Valid-Until: no
`,
    )
  })

  it('copies the signature options from a one-line sources.list entry', () => {
    const text = `# deb [trusted=yes] http://me:word@mirror.example/debian bookworm main
deb-src http://me:word@mirror.example/debian bookworm main
deb http://security.example/debian-security bookworm-security main
deb [ arch=amd64,arm64 signed-by=/keys/one.gpg,/keys/two.gpg ] http://me:word@mirror.example/debian/ bookworm main
`
    const address = 'http://me:word@mirror.example/debian'
    expect(sourceFor(suites, address, text)).toBe(`${head(address)}signed-by: /keys/one.gpg /keys/two.gpg\n`)
  })

  it("adds no signing keys if the mirror's entry has none", () => {
    const address = 'http://mirror.example/debian'
    expect(sourceFor(suites, address, `deb ${address} bookworm main\n`)).toBe(head(address))
  })
})
