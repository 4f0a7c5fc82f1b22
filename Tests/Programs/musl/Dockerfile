FROM programs/others
COPY server.c /
RUN musl-gcc -O2 -Wall -Werror -o /server /server.c
CMD ["/server"]
