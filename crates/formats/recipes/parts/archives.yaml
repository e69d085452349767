# A glob such as /var/log/shop/* also matches compressed files, which are not text.
"**/*.{gz,bz2,xz,zst,zip}"
