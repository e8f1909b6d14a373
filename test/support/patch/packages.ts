/** Packages for the tests of `cluster patch`, in the `file:` repository of a test server. */

/**
 * A script for the server's root. It adds a version of a package to the repository.
 * @param postinst what the package runs when it is installed; it has no single quote
 */
export const publishScript = (name: string, version: number, postinst = ''): string => `
mkdir -p /srv/packages /var/tmp/package/DEBIAN
cd /var/tmp/package/DEBIAN
printf '%s\\n' 'Package: ${name}' 'Version: ${version}' 'Architecture: all' 'Maintainer: test' 'Description: test' >control
printf '%s\\n' '#!/bin/sh -e' '${postinst}' >postinst
chmod 755 . postinst
cd /srv/packages
file=${name}_${version}.deb
dpkg-deb --build /var/tmp/package $file >/dev/null
{ dpkg-deb --field $file
  printf 'Filename: ./%s\\nSize: %s\\nSHA256: %s\\n\\n' $file "$(wc -c <$file)" "$(sha256sum <$file | cut -c1-64)"
} >>Packages
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list`;

/** Publishes and installs version 1. */
export const installScript = (name: string): string => `${publishScript(name, 1)}
dpkg --install $file >/dev/null`;

/** Prints the state and the version, such as "installed 2". */
export const statusScript = (name: string): string =>
  `dpkg-query --show --showformat='\${db:Status-Status} \${Version}' ${name}`;
